package session

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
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
	link := a.Link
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
	for slot := uint32(1); slot < t.Slots.High(); slot++ {
		t.tell(a, slot)
		t.TLSConns.GiveAway(slot)
		if a.full {
			if err := link.Flush(); err != nil {
				return err
			}
		}
	}
	t.TLSConns.Told()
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
		k, record, err := a.Link.Next()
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

// handOverLoop is what the loop has beside connections.
func (t *Table) handOverLoop() (e handover.Enc) {
	all := t.AllTotals()
	for slot := uint32(1); slot < t.Slots.High(); slot++ {
		if t.Conns[slot].State != conn.StateFree && t.TLSConns.Stays(slot) {
			all.Closed[push.CloseDrain]++
		}
	}
	var counts handover.Enc
	stats.Counts(&counts, all.Each)
	e.Bytes(1, counts)
	gens := make([]uint64, 0, t.Slots.High())
	for slot := uint32(1); slot < t.Slots.High(); slot++ {
		gens = append(gens, uint64(t.Conns[slot].Gen))
	}
	e.List(2, gens...) // of free slots too: no old handle may reach a new connection
	e.Uint(3, t.Loop.ListenDrops())
	e.Uint(4, t.Loop.AcceptErrors)
	t.Meter.HandOver(&e)
	return e
}

// told are the flags that are handed over; the others are of one process.
var told = [...]struct {
	here  conn.Flag
	there handover.Flags
}{
	{conn.FlagResume, handover.FlagResume}, {conn.FlagShut, handover.FlagShut}, {conn.FlagClosed, handover.FlagClosed}, {conn.FlagKeep, handover.FlagKeep},
	{conn.FlagAnswer, handover.FlagAnswer}, {conn.FlagExpires, handover.FlagExpires}, {conn.FlagTextPing, handover.FlagTextPing}, {conn.FlagBlocked, handover.FlagBlocked},
}

// handOver describes a connection, without its users, groups and permissions if they
// are Known.
func (t *Table) handOver(slot uint32, c *conn.Conn, d *handover.Conn, out *slab.Outgoing) {
	*d = handover.Conn{Known: d.Known, Slot: slot, Gen: c.Gen, Proto: uint8(c.Proto), State: uint8(c.State), Port: c.Port,
		Opened: c.Opened, LastSeen: t.LastSeen[slot], ReadAt: c.ReadAt, Asked: c.Asked, Expires: c.Expires, ReadLeft: c.ReadLeft, Answer: c.Answer,
		Beats: c.Beats, Pace: uint8(t.Paces[slot]), Delivered: c.Delivered, Received: c.Received, BytesOut: c.BytesOut, Pos: c.Pos, Drops: t.Cols.Drops[slot], RTT: t.Cols.RTT[slot],
		Decoder: d.Decoder[:0], Groups: d.Groups[:0], Origins: d.Origins[:0], Queue: d.Queue[:0], Windows: d.Windows[:0], Mail: d.Mail[:0]}
	for _, f := range told {
		if c.Is(f.here) {
			d.Flags |= f.there
		}
	}
	if c.Why != push.CloseNone {
		d.Why = c.Why.String()
	}
	if a := t.PeerOf(c).Addr(); a.Is4() {
		d.Peer = c.Peer[:]
	} else {
		d.Peer = a.AsSlice()
	}
	if c.In != 0 {
		d.In = t.Buffers.Bytes(c.In, int(c.InLen))
	}
	if c.Msg != 0 {
		d.Message = t.Buffers.Bytes(c.Msg, int(c.MsgLen))
	}
	if c.Ctl != 0 {
		d.Control = t.Buffers.Bytes(c.Ctl, int(c.CtlLen))[c.CtlOff:]
	}
	if s := c.WS.State(); s != [5]uint64{} {
		d.Decoder = append(d.Decoder, s[:]...)
	}
	d.Deflate = c.WS.Deflate()
	if !d.Known {
		t.members.HandOver(slot, c, d)
	}
	if c.Queue.Dialect {
		d.Dialect, d.App, d.Profile = true, t.AppName(c), t.Profile(slot)
	}
	d.HeadLen = t.out.PartialLen(slot, c)
	d.Mail = t.mail.HandOver(slot, d.Mail)
	d.TLS = t.TLSConns.HandOver(slot)
	t.Queues.HandOver(&c.Queue, d, out)
}

// handOverDeadlines tells when something is due, in ms from now.
func (t *Table) handOverDeadlines(link *handover.Link) error {
	t.out.ScheduleReplays()
	every := uint64(t.Loop.TickEvery() / time.Millisecond)
	for due, ticks := range t.Wheel.All {
		if c := &t.Conns[due.Slot]; c.Gen != due.Gen || c.State == conn.StateFree {
			continue
		}
		var e handover.Enc
		e.Uint(1, uint64(due.Slot))
		e.Uint(2, uint64(due.Kind)+1)
		e.Uint(3, ticks*every)
		if err := link.Put(handover.KindDue, e); err != nil {
			return err
		}
	}
	return nil
}

// Leave ends the loop, whose connections another process has. It says goodbye to the clients that this
// other process cannot serve. Call it on the loop.
func (t *Table) Leave() {
	var given []int32
	for slot := uint32(1); slot < t.Slots.High(); slot++ {
		c := &t.Conns[slot]
		if c.State == conn.StateFree {
			continue
		}
		refused := t.ahead.refused[slot]
		if refused {
			t.TLSConns.TakeBack(slot)
		}
		if refused || t.TLSConns.Stays(slot) {
			t.out.End(slot, output.Graceful, push.CloseDrain, "")
			for n := 3; n > 0 && c.State != conn.StateFree; n-- { // what waits, the close frame, the end of our half
				t.write(slot, c)
			}
			continue // closed with the process: what was sent may still be under way
		}
		given = append(given, c.FD)
	}
	t.Loop.Leave(given)
}
