package position

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// The messages to a user differ from those to a group in one way: they do not share their position with other
// receivers, so each frame gets it as the number N of its pos.

// Place is the place of a message in its user's log. It has 8 bytes, and is also the state of a connection: the place of
// its last queued message.
//
//handover:state
type Place struct {
	Index uint32 `handover:"20"` // the low bits of a recent.Index; 0 for a message that is in no log
	Skew  uint32 `handover:"91"` // the position minus Index
}

func placeOf(at recent.Index, p recent.Position) Place {
	return Place{uint32(at), uint32(p) - uint32(at)}
}

func (p Place) number() uint32 { return p.Index + p.Skew }

func (t *Tracker) userLog(slot uint32, c *conn.Conn) recent.Log {
	log, _ := t.node.Router.UserLog(t.conns.Handle(slot), c.Users)
	return log
}

// toUser returns a connection's subscription to its user, or nil if that needs no attention.
func (g *Subscriptions) toUser(slot uint32) *subscription {
	return g.first(slot, func(r *subscription) bool { return r.name.IsUser })
}

// ToUser delivers an ordinary message. It takes over the reference, and returns the outcome for the publisher's receipt.
func (t *Tracker) ToUser(slot uint32, c *conn.Conn, msg slab.Ref, at Place) push.DropReason {
	if at.Index == 0 {
		return t.out.Offer(slot, c, msg, 0)
	}
	if r := t.logs.toUser(slot); r != nil && r.resumes {
		t.queues.Bin().Release(msg)
		t.conns.MarkDirty(slot)
		return receipt.Kept
	}
	if !c.Is(conn.FlagResume) {
		return t.out.Offer(slot, c, msg, at.number())
	}
	switch cursor.Live(int64(int32(at.Index-t.states[slot].Index)), false) {
	case cursor.None:
		t.queues.Bin().Release(msg)
		return push.DropNone
	case cursor.Fetch:
		t.fetchBefore(slot, c, at)
	}
	t.states[slot] = at
	return t.out.Offer(slot, c, msg, at.number())
}

// fetchBefore queues the messages before a place that have not arrived, because a publisher is late or the loop's
// queue was full.
func (t *Tracker) fetchBefore(slot uint32, c *conn.Conn, next Place) {
	log := t.userLog(slot, c)
	if !log.Exists() {
		return
	}
	had := log.Near(t.states[slot].Index)
	from, _, _ := log.Start(had.At)
	if from != had {
		t.connectionGap(slot, c, t.bufferPosition(slot, c), "")
	}
	log.Read(&from, func(msg slab.Ref, at recent.Index, after recent.Position) bool {
		earlier := int32(next.Index-uint32(at)) > 0
		if earlier {
			t.replayToUser(slot, c, msg, placeOf(at, after))
		}
		return earlier
	})
}

// replayToUser queues a message from the user's log, and takes over the reference.
func (t *Tracker) replayToUser(slot uint32, c *conn.Conn, msg slab.Ref, at Place) {
	t.states[slot] = at
	switch {
	case t.dropDeleted(msg):
	case t.resumesAtLogin && t.isLate(msg): // the login has sent the gap
		t.queues.Bin().Release(msg)
	default:
		t.out.Offer(slot, c, msg, at.number())
	}
}

// isLate reports whether the ttl of a message has ended.
func (t *Tracker) isLate(msg slab.Ref) bool {
	deadline := t.node.Messages.Meta(msg).Deadline
	return deadline != 0 && int32(deadline-t.conns.NowMS) <= 0
}

// renumber gives a connection the position that its log has at its end, which a search may have changed. It returns
// false while messages are on their way to the connection.
func (t *Tracker) renumber(slot uint32, end Place) bool {
	if t.states[slot].Index != end.Index {
		return false
	}
	if t.states[slot] != end {
		t.states[slot] = end
		t.owed[slot] = true
	}
	return true
}

// inheritReplay continues an unfinished replay, which the predecessor hands over as the deadline conn.DueReplay.
func (t *Tracker) inheritReplay(slot uint32, c *conn.Conn) {
	if t.logs.toUser(slot) != nil { // the upgrade has failed
		return
	}
	r := &subscription{name: recent.Name{IsUser: true}, log: t.userLog(slot, c), reason: "replay", implicit: true, resumes: true}
	if r.log.Exists() {
		r.place, r.placed = r.log.Near(t.states[slot].Index), true
	}
	t.logs.add(slot, r)
}

// dropDeleted releases a replayed message if a back end has deleted it, and reports whether it did.
func (t *Tracker) dropDeleted(msg slab.Ref) bool {
	record := t.node.Router.Revocations
	if record.Latest() == 0 {
		return false
	}
	deleted := record.HidesTail(t.node.Messages.Tail(msg), t.publishedAt(msg).UnixMilli())
	if deleted {
		t.queues.Bin().Release(msg)
	}
	return deleted
}

// publishedAt falls back on the arrival of a message that a node of release 0.9.0 has passed on.
func (t *Tracker) publishedAt(msg slab.Ref) time.Time {
	meta := t.node.Messages.Meta(msg)
	if meta.Published != 0 {
		return time.UnixMicro(meta.Published)
	}
	return time.Now().Add(-time.Duration(t.node.Clock.Now() - meta.At))
}
