package session

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// ahead tells a successor of connections while they are still served, and goes round
// to tell of those that have changed since: at the switch few are left, and nobody has
// to wait for the others.
type ahead struct {
	link   *handover.Link
	out    *slab.Outgoing
	reads  int      // format that the successor reads
	told   []uint64 // by slot: generation and hash of what was told, with told…; 0 nothing
	cursor uint32   // 0 after an error
	next   int64    // ns clock of the loop, when the next slice is due
	slow   int64    // the pause between slices, as a multiple of what aheadRate asks for
	begun  int64    // when the round was
	moved  int64    // when the successor last had taken in all that was sent
	rounds int
	news   int  // connections told of in this round
	full   bool // it is time to send
	marked bool // the successor is to say when it has taken in what was told
	done   chan error

	refused map[uint32]bool // slots that the successor cannot go on with

	conn handover.Conn
	enc  handover.Enc
}

// Flags in ahead.told.
const (
	toldOnce    = 1 << iota
	toldMembers // users, groups and permissions have not changed since
	toldFlags   = iota
)

// The successor needs processors that clients need too. So connections go in slices of
// aheadSlice, and aheadRate of them from the node in a second; less, down to one in
// aheadSlow, while a loop comes to its slices later than aheadLate, since the machine is
// busy. One that is told of again costs a fourth.
const (
	aheadSlice = 64
	aheadRate  = 40_000
	aheadSlow  = 8
	aheadLate  = int64(time.Millisecond)
	aheadNew   = 4
)

// A round takes aheadRound at least, and the successor is asked after the first that has
// few news, or the last of aheadRounds.
const (
	aheadRound  = int64(20 * time.Millisecond)
	aheadRounds = 10
)

// aheadStall is how long the successor may take nothing in before the pre-copy fails.
const aheadStall = 30 * time.Second

// HandOverAhead begins to tell a successor of all connections, between what else the
// loop does, to one that reads a format; their messages go by out. HandOver must follow, or Keep. The channel gets
// the error, nil when few are left to be told of; the successor says KindStep when it
// has taken them in. Call it on the loop.
func (t *Table) HandOverAhead(link *handover.Link, out *slab.Outgoing, reads int) <-chan error {
	link.Before = out.Flush
	t.ahead = &ahead{link: link, out: out, reads: reads, next: t.Loop.Now(), moved: t.Loop.Now(), slow: 1, done: make(chan error, 1)}
	t.ahead.round(t)
	return t.ahead.done
}

// Quiesce finishes the work that changes state shared between loops, such as replay
// rings. Publishers must have stopped, and HandOver must follow in the same call on the loop.
func (t *Table) Quiesce() {
	t.Loop.Settle()
	t.handshakes.askNoMore()
	t.delivery.finish()
	t.replays.stop()
	t.delivery.flushSettled()
	for _, slot := range t.dirty { // the lost ones, which Settle would have found in one more turn
		if c := &t.conns[slot]; c.is(flagDead) && c.state != StateFree {
			t.release(slot, c)
		}
	}
	t.queues.Bin().Flush()
}

// Keep has the loop go on with its connections: the successor is dead. Call it on the
// loop.
func (t *Table) Keep() {
	if t.ahead != nil {
		t.ahead.link.Close()
		t.ahead = nil
	}
	for slot := uint32(1); slot < t.slots.High(); slot++ {
		t.tls.TakeBack(slot)
	}
}

// round begins with the first connection again.
func (a *ahead) round(t *Table) {
	a.cursor, a.news, a.begun = 1, 0, t.Loop.Now()
	if more := int(t.slots.High()) - len(a.told); more > 0 {
		a.told = append(a.told, make([]uint64, more)...)
	}
}

// stepAhead tells of some connections; more asks for another turn.
func (t *Table) stepAhead() (more bool) {
	a := t.ahead
	if a == nil || a.cursor == 0 {
		return false
	}
	late := t.Loop.Now() - a.next
	if late < 0 {
		return !t.Loop.Alarm(a.next)
	}
	all, err := a.link.Try()
	blocked := !all || a.out.Behind()
	if err == nil && blocked && t.Loop.Now()-a.moved > int64(aheadStall) {
		err = fmt.Errorf("it has read nothing for %s: see its log", aheadStall)
	}
	if err != nil {
		a.cursor = 0
		if !a.marked { // done takes one result; after that, HandOver meets the error itself
			a.done <- err
		}
		return false
	}
	if blocked {
		return !t.Loop.Alarm(t.Loop.Now() + int64(time.Millisecond))
	}
	a.moved = t.Loop.Now()
	if a.slow = max(1, a.slow-1); late > aheadLate {
		a.slow = min(aheadSlow, 2*a.slow+1)
	}
	work := 0
	for a.cursor < uint32(len(a.told)) && work < aheadSlice*aheadNew {
		work += t.tell(a, a.cursor)
		a.cursor++
	}
	a.next = t.Loop.Now() + int64(time.Second)*a.slow*int64(work*max(1, t.Loop.Loops))/(aheadRate*aheadNew)
	if a.cursor == uint32(len(a.told)) {
		a.rounds++
		if !a.marked && (a.news <= len(a.told)/100+aheadSlice || a.rounds == aheadRounds) {
			a.marked = true
			a.link.Add(handover.KindStep, nil)
			a.done <- nil
		}
		a.next = max(a.next, a.begun+aheadRound)
		a.round(t)
	}
	_, _ = a.link.Try() // an error comes again
	return !t.Loop.Alarm(a.next)
}

// tell says what is new of a slot, and how much work that is.
func (t *Table) tell(a *ahead, slot uint32) (work int) {
	c, was := &t.conns[slot], a.told[slot]
	if c.state == StateFree || t.tls.Stays(slot) { // this process says goodbye to the latter when it Leaves
		if was != 0 {
			a.told[slot] = 0
			a.enc = a.enc[:0]
			a.enc.Uint(1, uint64(slot))
			a.full = a.link.Add(handover.KindGone, a.enc)
			return 1
		}
		return 0
	}
	sum := t.hash(slot, c)
	if sum == was|toldMembers {
		return 0
	}
	a.news++
	a.told[slot] = sum
	same := was != 0 && uint16(was>>48) == c.gen
	a.conn.Known = same && was&toldMembers != 0 && a.reads > 1
	t.handOver(slot, c, &a.conn, a.out)
	a.enc = a.enc[:0]
	if same {
		a.conn.Append(&a.enc)
		a.full = a.link.Add(handover.KindConn, a.enc)
		return 1
	}
	a.conn.Socket = true
	a.conn.Append(&a.enc)
	a.full = a.link.Add(handover.KindConn, a.enc, int(c.fd))
	return aheadNew
}

// hash tells whether anything has changed of a connection; the generation stands in
// front. What it does not see says so by changed or touched.
func (t *Table) hash(slot uint32, c *Conn) uint64 {
	was := *c
	was.flags &^= flagDirty | flagHeld | flagReadMore | flagTraced | flagsTee
	const words = unsafe.Sizeof(was) / 8
	h := t.tls.Mark(slot) ^ uint64(t.lastSeen[slot])<<20
	for _, w := range (*[words]uint64)(unsafe.Pointer(&was)) {
		h = (h ^ w) * 0xff51afd7ed558ccd
		h ^= h >> 32
	}
	return uint64(c.gen)<<48 | h>>16&^(1<<toldFlags-1) | toldOnce | toldMembers
}

// changed has a connection told of again, with its users and groups.
func (r *records) changed(slot uint32) { r.again(slot, 0) }

// touched has a connection told of again, which has had input.
func (r *records) touched(slot uint32) { r.again(slot, toldMembers) }

func (r *records) again(slot uint32, but uint64) {
	if a := r.ahead; a != nil && int(slot) < len(a.told) && a.told[slot] != 0 {
		a.told[slot] = a.told[slot]>>48<<48 | a.told[slot]&but | toldOnce
	}
}

// hangUp ends a socket of which a successor may have a copy: closing it would tell
// the client nothing.
func (r *records) hangUp(slot uint32, fd int) {
	if a := r.ahead; a != nil && int(slot) < len(a.told) && a.told[slot] != 0 {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR)
		a.link.Retain(fd)
	}
}

// takeOverAgain takes a connection over, or what is new of it.
func (t *Table) takeOverAgain(d *handover.Conn, link *handover.Link, in *slab.Incoming) (err error) {
	if int(d.Slot) >= len(t.conns) {
		return fmt.Errorf("cannot restore connection %d: the old process had a higher open-file limit; raise the limit and upgrade again", d.Slot)
	}
	c := &t.conns[d.Slot]
	fd, known := int(c.fd), c.state != StateFree
	switch {
	case !known && (d.Known || !d.Socket):
		return fmt.Errorf("connection %d of loop %d is told of as if it were known", d.Slot, t.Loop.Index)
	case known && d.Known:
		t.strip(d.Slot)
	case known:
		t.forget(d.Slot)
	}
	if !d.Socket {
		return t.takeOver(d, fd, in)
	}
	if known {
		t.Loop.CloseFD(fd)
	}
	if fd, err = link.Take(); err != nil {
		return err
	}
	if err := t.takeOver(d, fd, in); err != nil {
		return err
	}
	return t.Loop.Adopt(fd, uint64(d.Gen)<<32|uint64(d.Slot))
}

// takeOverEnd forgets a connection that has ended before it was ours.
func (t *Table) takeOverEnd(record []byte) error {
	f := handover.Read(record)
	for f.Next() {
		if slot := uint32(f.Uint); f.Num == 1 && int(slot) < len(t.conns) && t.conns[slot].state != StateFree {
			c := &t.conns[slot]
			fd, gen := int(c.fd), c.gen
			t.forget(slot)
			t.Loop.CloseFD(fd)
			*c = Conn{fd: -1, gen: gen}
		}
	}
	return f.Err
}

// forget undoes takeOver, but for the socket.
func (t *Table) forget(slot uint32) {
	c := &t.conns[slot]
	t.members.leave(slot, c)
	delete(t.out.replaying, slot)
	t.strip(slot)
	t.Cols.ClearSlot(slot)
	c.state = StateFree
}

// strip leaves of a connection its users, groups and permissions.
func (t *Table) strip(slot uint32) {
	c := &t.conns[slot]
	t.leaveApp(c)
	t.queues.Forget(&c.queue, slot)
	for _, r := range []*slab.Ref{&c.in, &c.msg, &c.ctl} {
		t.free(r)
	}
	t.freePeer(slot, c)
	t.tls.Free(slot)
	t.totals.Open[c.proto]--
	t.Shared.Open.Add(-1)
}
