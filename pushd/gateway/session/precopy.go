package session

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// precopy sends connections to the successor of an upgrade while they are still served. It then resends the changed
// ones in rounds, so that few are left for the pause.
type precopy struct {
	changes *conn.Precopy
	link    *handover.Link
	out     *slab.Outgoing
	cursor  uint32 // the next slot; 0 after an error
	end     uint32 // the first slot after this round
	next    int64  // ns clock at which the next slice is due
	pace    handover.Pace
	begun   int64 // ns clock of the start of this round
	moved   int64 // ns clock at which the successor had last read everything
	rounds  handover.Rounds
	news    int  // connections sent in this round
	full    bool // the link's buffer should be flushed
	marked  bool // KindStep was sent
	done    chan error

	refused map[uint32]bool // slots that the successor cannot serve

	conn handover.Conn
	enc  handover.Enc
}

// precopyRound is the shortest time from the start of a round to the start of the next.
const precopyRound = int64(20 * time.Millisecond)

// precopyStall is how long the successor may take nothing in before the pre-copy fails.
const precopyStall = 30 * time.Second

// HandOverAhead starts the pre-copy to a successor. Messages travel through out. The
// channel gets an error, or nil once few changes are left. HandOver or Keep must follow. Call it on the loop.
func (t *Table) HandOverAhead(link *handover.Link, out *slab.Outgoing) <-chan error {
	link.Before = out.Flush
	t.precopy = &precopy{changes: t.conns.StartPrecopy(link), link: link, out: out, next: t.loop.Now(), moved: t.loop.Now(),
		pace: handover.Pace{Workers: t.loop.Loops}, done: make(chan error, 1)}
	t.precopy.round(t)
	return t.precopy.done
}

// Quiesce finishes the work that changes state shared between loops, such as replay
// rings. Publishers must have stopped, and HandOver must follow in the same call on the loop.
func (t *Table) Quiesce() {
	t.loop.Settle()
	t.rooms.StopHistory()
	t.in.Quiesce()
	t.relay.Quiesce()
	t.positions.Quiesce(t.delivery.Finish)
	t.delivery.FlushSettled()
	for _, slot := range t.conns.Dirty() { // the lost ones, which Settle would have found in one more turn
		if c := t.conns.Conn(slot); c.Is(conn.FlagDead) && c.State() != conn.StateFree {
			t.release(slot, c)
		}
	}
	t.conns.Queues.Bin().Flush()
}

// MarkStaying records in the copy of the replay buffers which connections cannot be handed over.
// That depends on a user's other connections, so all loops must have finished Quiesce. Call it on the loop.
func (t *Table) MarkStaying(buffers *router.Precopy) {
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		if t.conns.TLSConns.Stays(slot) {
			buffers.MarkStaying(t.conns.Handle(slot), t.conns.Conn(slot).Users)
		}
	}
}

// Keep has the loop go on with its connections: the successor is dead. Call it on the
// loop.
func (t *Table) Keep() {
	if t.precopy != nil {
		t.precopy.link.Close()
		t.precopy = nil
		t.conns.StopPrecopy()
	}
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		t.conns.TLSConns.TakeBack(slot)
	}
}

// round begins with the first connection again.
func (a *precopy) round(t *Table) {
	a.cursor = 1
	a.news = 0
	a.begun = t.loop.Now()
	a.end = a.changes.Grow()
}

// stepPrecopy sends a slice of the connections. more asks for another loop iteration.
func (t *Table) stepPrecopy() (more bool) {
	a := t.precopy
	if a == nil || a.cursor == 0 {
		return false
	}
	late := t.loop.Now() - a.next
	if late < 0 {
		return !t.loop.Alarm(a.next)
	}
	all, err := a.link.Try()
	blocked := !all || a.out.Behind()
	if err == nil && blocked && t.loop.Now()-a.moved > int64(precopyStall) {
		err = fmt.Errorf("the new process has read nothing for %s: see its log", precopyStall)
	}
	if err != nil {
		a.cursor = 0
		if !a.marked { // done takes one result; after that, HandOver meets the error itself
			a.done <- err
		}
		return false
	}
	if blocked {
		return !t.loop.Alarm(t.loop.Now() + int64(time.Millisecond))
	}
	a.moved = t.loop.Now()
	a.pace.Started(time.Duration(late))
	var work handover.Work
	for a.cursor < a.end && work < handover.WorkSlice {
		work += t.sendChange(a, a.cursor)
		a.cursor++
	}
	a.next = t.loop.Now() + int64(a.pace.Pause(work))
	if a.cursor == a.end {
		if !a.marked && a.rounds.Enough(a.news, int(a.end)) {
			a.marked = true
			a.link.Add(handover.KindStep, nil)
			a.done <- nil
		}
		a.next = max(a.next, a.begun+precopyRound)
		a.round(t)
	}
	_, _ = a.link.Try() // an error comes again
	return !t.loop.Alarm(a.next)
}

// sendChange sends the changes of one slot, and returns the cost.
func (t *Table) sendChange(a *precopy, slot uint32) handover.Work {
	change := a.changes.Update(slot)
	if change == conn.Unchanged {
		return handover.WorkLook
	}
	a.enc = a.enc[:0]
	if change == conn.Removed {
		gone := slotRecord{slot: slot}
		gone.Append(&a.enc)
		a.full = a.link.Add(handover.KindGone, a.enc)
		return handover.WorkChange
	}
	a.news++
	c := t.conns.Conn(slot)
	a.conn.Known = change == conn.StateChanged
	t.handOver(slot, c, &a.conn, a.out)
	a.conn.Socket = change == conn.Added
	a.conn.Append(&a.enc)
	if a.conn.Socket {
		a.full = a.link.Add(handover.KindConn, a.enc, c.FD())
		return handover.WorkConn
	}
	a.full = a.link.Add(handover.KindConn, a.enc)
	return handover.WorkChange
}
