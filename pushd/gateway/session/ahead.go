package session

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// ahead tells a successor of connections while they are still served, and goes round
// to tell of those that have changed since: at the switch few are left, and nobody has
// to wait for the others.
type ahead struct {
	conn.Precopy
	out    *slab.Outgoing
	reads  int    // format that the successor reads
	cursor uint32 // 0 after an error
	next   int64  // ns clock of the loop, when the next slice is due
	pace   handover.Pace
	begun  int64 // when the round was
	moved  int64 // when the successor last had taken in all that was sent
	rounds handover.Rounds
	news   int  // connections told of in this round
	full   bool // it is time to send
	marked bool // the successor is to say when it has taken in what was told
	done   chan error

	refused map[uint32]bool // slots that the successor cannot go on with

	conn handover.Conn
	enc  handover.Enc
}

// aheadRound is the shortest time from the start of a round to the start of the next.
const aheadRound = int64(20 * time.Millisecond)

// aheadStall is how long the successor may take nothing in before the pre-copy fails.
const aheadStall = 30 * time.Second

// HandOverAhead begins to tell a successor of all connections, between what else the
// loop does, to one that reads a format; their messages go by out. HandOver must follow, or Keep. The channel gets
// the error, nil when few are left to be told of; the successor says KindStep when it
// has taken them in. Call it on the loop.
func (t *Table) HandOverAhead(link *handover.Link, out *slab.Outgoing, reads int) <-chan error {
	link.Before = out.Flush
	t.ahead = &ahead{Precopy: conn.Precopy{Link: link}, out: out, reads: reads, next: t.Loop.Now(), moved: t.Loop.Now(),
		pace: handover.Pace{Workers: t.Loop.Loops}, done: make(chan error, 1)}
	t.Precopy = &t.ahead.Precopy
	t.ahead.round(t)
	return t.ahead.done
}

// Quiesce finishes the work that changes state shared between loops, such as replay
// rings. Publishers must have stopped, and HandOver must follow in the same call on the loop.
func (t *Table) Quiesce() {
	t.Loop.Settle()
	t.handshakes.AskNoMore()
	t.members.Rooms.StopHistory()
	t.delivery.Finish()
	t.delivery.Replays.Stop()
	t.delivery.FlushSettled()
	for _, slot := range t.Dirty { // the lost ones, which Settle would have found in one more turn
		if c := &t.Conns[slot]; c.Is(conn.FlagDead) && c.State != conn.StateFree {
			t.release(slot, c)
		}
	}
	t.Queues.Bin().Flush()
}

// Keep has the loop go on with its connections: the successor is dead. Call it on the
// loop.
func (t *Table) Keep() {
	if t.ahead != nil {
		t.ahead.Link.Close()
		t.ahead, t.Precopy = nil, nil
	}
	for slot := uint32(1); slot < t.Slots.High(); slot++ {
		t.TLSConns.TakeBack(slot)
	}
}

// round begins with the first connection again.
func (a *ahead) round(t *Table) {
	a.cursor, a.news, a.begun = 1, 0, t.Loop.Now()
	if more := int(t.Slots.High()) - len(a.Told); more > 0 {
		a.Told = append(a.Told, make([]uint64, more)...)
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
	all, err := a.Link.Try()
	blocked := !all || a.out.Behind()
	if err == nil && blocked && t.Loop.Now()-a.moved > int64(aheadStall) {
		err = fmt.Errorf("the new process has read nothing for %s: see its log", aheadStall)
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
	a.pace.Started(time.Duration(late))
	var work handover.Work
	for a.cursor < uint32(len(a.Told)) && work < handover.WorkSlice {
		work += t.tell(a, a.cursor)
		a.cursor++
	}
	a.next = t.Loop.Now() + int64(a.pace.Pause(work))
	if a.cursor == uint32(len(a.Told)) {
		if !a.marked && a.rounds.Enough(a.news, len(a.Told)) {
			a.marked = true
			a.Link.Add(handover.KindStep, nil)
			a.done <- nil
		}
		a.next = max(a.next, a.begun+aheadRound)
		a.round(t)
	}
	_, _ = a.Link.Try() // an error comes again
	return !t.Loop.Alarm(a.next)
}

// tell says what is new of a slot, and how much work that is.
func (t *Table) tell(a *ahead, slot uint32) handover.Work {
	c, was := &t.Conns[slot], a.Told[slot]
	if c.State == conn.StateFree || t.TLSConns.Stays(slot) { // this process says goodbye to the latter when it Leaves
		if was != 0 {
			a.Told[slot] = 0
			a.enc = a.enc[:0]
			a.enc.Uint(1, uint64(slot))
			a.full = a.Link.Add(handover.KindGone, a.enc)
			return handover.WorkChange
		}
		return handover.WorkLook
	}
	sum := t.hash(slot, c)
	if sum == was|conn.ToldMembers {
		return handover.WorkLook
	}
	a.news++
	a.Told[slot] = sum
	same := was != 0 && uint16(was>>48) == c.Gen
	a.conn.Known = same && was&conn.ToldMembers != 0 && a.reads > 1
	t.handOver(slot, c, &a.conn, a.out)
	a.enc = a.enc[:0]
	if same {
		a.conn.Append(&a.enc)
		a.full = a.Link.Add(handover.KindConn, a.enc)
		return handover.WorkChange
	}
	a.conn.Socket = true
	a.conn.Append(&a.enc)
	a.full = a.Link.Add(handover.KindConn, a.enc, int(c.FD))
	return handover.WorkConn
}

// hash tells whether anything has changed of a connection; the generation stands in
// front. What it does not see says so by changed or touched.
func (t *Table) hash(slot uint32, c *conn.Conn) uint64 {
	was := *c
	was.Flags &^= conn.FlagDirty | conn.FlagHeld | conn.FlagReadMore | conn.FlagTraced | conn.FlagsTee
	const words = unsafe.Sizeof(was) / 8
	h := t.TLSConns.Mark(slot) ^ uint64(t.LastSeen[slot])<<20
	for _, w := range (*[words]uint64)(unsafe.Pointer(&was)) {
		h = (h ^ w) * 0xff51afd7ed558ccd
		h ^= h >> 32
	}
	return uint64(c.Gen)<<48 | h>>16&^(1<<conn.ToldFlags-1) | conn.ToldOnce | conn.ToldMembers
}

// takeOverAgain takes a connection over, or what is new of it.
func (t *Table) takeOverAgain(d *handover.Conn, link *handover.Link, in *slab.Incoming) (err error) {
	if int(d.Slot) >= len(t.Conns) {
		return fmt.Errorf("cannot restore connection %d: the old process had a higher open-file limit; raise the limit and upgrade again", d.Slot)
	}
	c := &t.Conns[d.Slot]
	fd, known := int(c.FD), c.State != conn.StateFree
	switch {
	case !known && (d.Known || !d.Socket):
		return fmt.Errorf("the handover refers to connection %d of loop %d, which was never transferred", d.Slot, t.Loop.Index)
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
		if slot := uint32(f.Uint); f.Num == 1 && int(slot) < len(t.Conns) && t.Conns[slot].State != conn.StateFree {
			c := &t.Conns[slot]
			fd, gen := int(c.FD), c.Gen
			t.forget(slot)
			t.Loop.CloseFD(fd)
			*c = conn.Conn{FD: -1, Gen: gen}
		}
	}
	return f.Err
}

// forget undoes takeOver, but for the socket.
func (t *Table) forget(slot uint32) {
	c := &t.Conns[slot]
	t.members.Leave(slot, c)
	t.out.Reset(slot)
	t.strip(slot)
	t.Cols.ClearSlot(slot)
	c.State = conn.StateFree
}

// strip leaves of a connection its users, groups and permissions.
func (t *Table) strip(slot uint32) {
	c := &t.Conns[slot]
	t.LeaveApp(c)
	t.Queues.Forget(&c.Queue, slot)
	for _, r := range []*slab.Ref{&c.In, &c.Msg, &c.Ctl} {
		t.Free(r)
	}
	t.FreePeer(slot, c)
	t.TLSConns.Free(slot)
	t.Totals.Open[c.Proto]--
	t.Shared.Open.Add(-1)
}
