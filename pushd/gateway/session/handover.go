package session

import (
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// HandOver tells a successor of all that is new since HandOverAhead. From here on
// nothing may touch the connections until Leave or Keep says who has them. Quiesce
// must precede it. It waits until the successor has taken all in. Call it on the loop.
func (t *Table) HandOver() error {
	a := t.ahead
	a.round(t)
	link := a.link
	if err := link.Flush(); err != nil {
		return err
	}
	if err := link.Put(handover.KindLoop, t.handOverLoop()); err != nil {
		return err
	}
	for li, fd := range t.Loop.Sockets() {
		var e handover.Enc
		e.Text(1, li.Addr.String())
		if err := link.Put(handover.KindListener, e, fd); err != nil {
			return err
		}
	}
	for slot := uint32(1); slot < t.slots.High(); slot++ {
		t.tell(a, slot)
		t.tls.GiveAway(slot)
		if a.full {
			if err := link.Flush(); err != nil {
				return err
			}
		}
	}
	t.tls.Told()
	clear(a.enc[:cap(a.enc)])
	if err := t.handOverDeadlines(link); err != nil {
		return err
	}
	if err := link.Say(handover.KindEnd, nil); err != nil {
		return err
	}
	return a.hearRefused()
}

// hearRefused learns to whom this process has to say goodbye.
func (a *ahead) hearRefused() error {
	a.refused = map[uint32]bool{}
	for a.reads > 1 {
		k, record, err := a.link.Next()
		if err != nil || k == handover.KindEnd {
			return err
		}
		if k != handover.KindRefused {
			continue
		}
		for f := handover.Read(record); f.Next(); {
			if f.Num == 1 {
				a.refused[uint32(f.Uint)] = true
			}
		}
	}
	return nil
}

// finish offers what is on its way to many to all whom it has not reached.
func (d *delivery) finish() {
	for i := range d.walks {
		w := &d.walks[i]
		for done := false; !done; {
			_, done = d.step(w, math.MaxInt32)
		}
		d.endWalk(w)
	}
	d.walks = nil
}

// handOverLoop is what the loop has beside connections.
func (t *Table) handOverLoop() (e handover.Enc) {
	t.countRates()
	all := t.allTotals()
	for slot := uint32(1); slot < t.slots.High(); slot++ {
		if t.conns[slot].state != StateFree && t.tls.Stays(slot) {
			all.Closed[push.CloseDrain]++
		}
	}
	var counts handover.Enc
	stats.Counts(&counts, all.Each)
	e.Bytes(1, counts)
	gens := make([]uint64, 0, t.slots.High())
	for slot := uint32(1); slot < t.slots.High(); slot++ {
		gens = append(gens, uint64(t.conns[slot].gen))
	}
	e.List(2, gens...) // of free slots too: no old handle may reach a new connection
	e.Uint(3, t.Loop.ListenDrops())
	e.Uint(4, t.Loop.AcceptErrors)
	e.List(5, t.latency.Dump()...)
	e.List(6, t.marks[0].Dump()...)
	e.List(7, t.marks[1].Dump()...)
	e.Uint(8, uint64(t.marked))
	e.List(9, t.turns.Dump()...)
	for _, r := range t.rates.all() {
		e.List(10, math.Float64bits(r.S[0]), math.Float64bits(r.S[1]), math.Float64bits(r.S[2]), uint64(r.At))
	}
	return e
}

// all are the rates in the order in which they are handed over; new ones come last.
func (r *Rates) all() []*decay.Rate {
	return []*decay.Rate{&r.Accepted, &r.Offered, &r.Delivered, &r.Bytes, &r.Received, &r.Dropped, &r.Closed}
}

// told are the flags that are handed over; the others are of one process.
var told = [...]struct {
	here  flag
	there handover.Flags
}{
	{flagResume, handover.FlagResume}, {flagShut, handover.FlagShut}, {flagClosed, handover.FlagClosed}, {flagKeep, handover.FlagKeep},
	{flagAnswer, handover.FlagAnswer}, {flagExpires, handover.FlagExpires}, {flagTextPing, handover.FlagTextPing}, {flagBlocked, handover.FlagBlocked},
}

// handOver describes a connection, without its users, groups and permissions if they
// are Known.
func (t *Table) handOver(slot uint32, c *Conn, d *handover.Conn, out *slab.Outgoing) {
	*d = handover.Conn{Known: d.Known, Slot: slot, Gen: c.gen, Proto: uint8(c.proto), State: uint8(c.state), Port: c.port,
		Opened: c.opened, LastSeen: t.lastSeen[slot], ReadAt: c.readAt, Asked: c.asked, Expires: c.expires, ReadLeft: c.readLeft, Answer: c.answer,
		Beats: c.beats, Pace: uint8(t.paces[slot]), Delivered: c.delivered, Received: c.received, BytesOut: c.bytesOut, Pos: c.pos, Drops: t.Cols.Drops[slot], RTT: t.Cols.RTT[slot],
		Decoder: d.Decoder[:0], Groups: d.Groups[:0], Origins: d.Origins[:0], Queue: d.Queue[:0], Windows: d.Windows[:0], Mail: d.Mail[:0]}
	for _, f := range told {
		if c.is(f.here) {
			d.Flags |= f.there
		}
	}
	if c.why != push.CloseNone {
		d.Why = c.why.String()
	}
	if a := t.peerOf(c).Addr(); a.Is4() {
		d.Peer = c.peer[:]
	} else {
		d.Peer = a.AsSlice()
	}
	if c.in != 0 {
		d.In = t.buffers.Bytes(c.in, int(c.inLen))
	}
	if c.msg != 0 {
		d.Message = t.buffers.Bytes(c.msg, int(c.msgLen))
	}
	if c.ctl != 0 {
		d.Control = t.buffers.Bytes(c.ctl, int(c.ctlLen))[c.ctlOff:]
	}
	if s := c.ws.State(); s != [5]uint64{} {
		d.Decoder = append(d.Decoder, s[:]...)
	}
	if !d.Known {
		t.handOverMember(slot, c, d)
	}
	if n := t.partly(c); n != nil {
		d.HeadLen = t.frameLen(slot, c, n)
	}
	d.Mail = t.mail.handOver(slot, d.Mail)
	d.TLS = t.tls.HandOver(slot)
	t.queues.HandOver(&c.queue, d, out)
}

func (t *Table) handOverMember(slot uint32, c *Conn, d *handover.Conn) {
	d.Users = t.Router.Users(t.handle(slot), c.users)
	slices.Reverse(d.Users)
	t.members.handOver(slot, c, d)
}

// frameLen is the length of a partly written frame as this build writes it.
func (t *Table) frameLen(slot uint32, c *Conn, of *queue.Node) uint32 {
	f := t.frameOf(slot, c, of)
	head, foot := c.protocol().Head(nil, &f)
	return uint32(len(head) + len(f.Tail) + len(foot))
}

func (t *Table) frameOf(slot uint32, c *Conn, of *queue.Node) wire.Frame {
	f := wire.Frame{Seq: of.Seq, Pos: of.Pos, Epoch: t.Epoch, Tail: t.queues.Tail(of)}
	if p := t.mail.place(slot, c); p.on {
		for n := t.queues.Head(&c.queue); n != of; n = t.queues.After(n) {
			t.mail.advance(&p, n, &wire.Frame{})
		}
		t.mail.advance(&p, of, &f)
	}
	if p, ok := t.mail.begun[slot]; ok {
		f.SetPosition(p)
	}
	return f
}

// handOverDeadlines tells when something is due, in ms from now.
func (t *Table) handOverDeadlines(link *handover.Link) error {
	for slot := range t.out.replaying {
		t.due(slot, dueReplay, time.Millisecond)
	}
	every := uint64(t.Loop.TickEvery() / time.Millisecond)
	for i := range uint64(wheelSize) {
		for _, due := range t.wheel.slots[(t.wheel.at+1+i)%wheelSize] {
			if c := &t.conns[due.slot]; c.gen != due.gen || c.state == StateFree {
				continue
			}
			var e handover.Enc
			e.Uint(1, uint64(due.slot))
			e.Uint(2, uint64(due.kind)+1)
			e.Uint(3, (i+1+uint64(due.round)*wheelSize)*every)
			if err := link.Put(handover.KindDue, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// Leave lets go of all sockets, which another process has, and ends the loop. To clients
// whom that cannot go on with it says goodbye. It takes its time: the other one needs the
// processors. Call it on the loop.
func (t *Table) Leave() {
	const slice = 128
	for slot := uint32(1); slot < t.slots.High(); slot++ {
		c := &t.conns[slot]
		if c.state == StateFree {
			continue
		}
		refused := t.ahead.refused[slot]
		if refused {
			t.tls.TakeBack(slot)
		}
		if refused || t.tls.Stays(slot) {
			t.out.end(slot, graceful, push.CloseDrain, "")
			for n := 3; n > 0 && c.state != StateFree; n-- { // what waits, the close frame, the end of our half
				t.write(slot, c)
			}
			continue // closed with the process: what was sent may still be under way
		}
		if t.Loop.CloseFD(int(c.fd)); slot%slice == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	t.Loop.Leave()
}
