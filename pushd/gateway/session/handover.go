package session

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// HandOver tells a successor of all that is new since HandOverAhead. From here on
// nothing may touch the connections until Leave or Keep says who has them. Quiesce
// must precede it. It waits until the successor has taken all in. Call it on the loop.
func (t *Table) HandOver() error {
	a := t.precopy
	a.round(t)
	link := a.link
	if err := link.Flush(); err != nil {
		return err
	}
	if err := link.Put(handover.KindLoop, t.handOverLoop()); err != nil {
		return err
	}
	for li, fd := range t.loop.Sockets() {
		e := handover.Encode(&listenerRecord{addr: li.Addr.String()})
		if err := link.Put(handover.KindListener, e, fd); err != nil {
			return err
		}
	}
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		t.sendChange(a, slot)
		t.conns.TLSConns.GiveAway(slot)
		if a.full {
			if err := link.Flush(); err != nil {
				return err
			}
		}
	}
	t.conns.TLSConns.Told()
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
func (a *precopy) hearRefused() error {
	a.refused = map[uint32]bool{}
	for {
		k, record, err := a.link.Reply()
		if err != nil || k == handover.KindEnd {
			return err
		}
		if k != handover.KindRefused {
			continue
		}
		var refused slotRecord
		if err := refused.Decode(record); err != nil {
			return err
		}
		a.refused[refused.slot] = true
	}
}

// handOverLoop is what the loop has beside connections.
func (t *Table) handOverLoop() handover.Enc {
	all := t.instruments.Meter.AllTotals()
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		if t.conns.Conn(slot).State() != conn.StateFree && t.conns.TLSConns.Stays(slot) {
			all.Closed[push.CloseDrain]++
		}
	}
	loop := handover.Loop{
		Totals:       stats.Counts(all.Each),
		Generations:  t.conns.Generations(),
		ListenDrops:  t.loop.ListenDrops(),
		AcceptErrors: t.loop.AcceptErrors,
	}
	t.instruments.Meter.HandOver(&loop)
	return handover.Encode(&loop)
}

// handOver describes a connection, without its users, groups and permissions if they
// are Known.
func (t *Table) handOver(slot uint32, c *conn.Conn, d *handover.Conn, out *slab.Outgoing) {
	*d = handover.Conn{Known: d.Known, Decoder: d.Decoder[:0], Groups: d.Groups[:0], Origins: d.Origins[:0], Queue: d.Queue[:0], Windows: d.Windows[:0], Mail: d.Mail[:0]}
	t.conns.HandOver(slot, d)
	t.in.HandOver(slot, d)
	t.out.HandOver(slot, c, d)
	t.heartbeat.HandOver(slot, c, d)
	t.handshakes.HandOver(slot, c, d)
	t.relay.HandOver(slot, d)
	t.positions.HandOver(slot, d)
	if !d.Known {
		t.members.HandOver(slot, c, d)
	}
	t.conns.Queues.HandOver(&c.Queue, d, out)
}

// handOverDeadlines tells when something is due, in ms from now.
func (t *Table) handOverDeadlines(link *handover.Link) error {
	for due, after := range t.conns.Deadlines {
		record := dueRecord{slot: due.Slot, kind: uint64(due.Kind) + 1, afterMS: uint64(after.Milliseconds())}
		var e handover.Enc
		record.Append(&e)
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
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		c := t.conns.Conn(slot)
		if c.State() == conn.StateFree {
			continue
		}
		refused := t.precopy.refused[slot]
		if refused {
			t.conns.TLSConns.TakeBack(slot)
		}
		if refused || t.conns.TLSConns.Stays(slot) {
			t.out.End(slot, output.Graceful, push.CloseDrain, "")
			for n := 3; n > 0 && c.State() != conn.StateFree; n-- { // what waits, the close frame, the end of our half
				t.write(slot, c)
			}
			continue // closed with the process: what was sent may still be under way
		}
		given = append(given, int32(c.FD()))
	}
	t.loop.Leave(given)
}
