package position

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// This file has one function for each kind of gap. The kinds differ in what happens to the client's position.
// Messages that a full queue drops are not among them: package output reports those by their frame numbers.

// Lost reports a lost message that no source can replay. The gap has no position.
func (t *Tracker) Lost(h push.Handle) {
	if c := t.conns.At(h); c != nil {
		t.conns.CountGap(h.Slot(), c, "fleet", 1)
		t.sendGap(h.Slot(), c, protocol.Gap{})
		c.Set(conn.FlagMissed)
		t.logs.renew(h.Slot(), c)
		t.conns.MarkDirty(h.Slot())
	}
}

// incomplete reports messages that a connection may have missed, although its position stays valid.
func (t *Tracker) incomplete(slot uint32, c *conn.Conn) {
	t.sendGap(slot, c, protocol.Gap{After: t.stored.Position(slot, c)})
}

// hasMissed is the rule for the gap of a login, for a subscription that has no place. A position that is not found gives a
// gap. A client without a position is spared only if the log shows that there was nothing to miss.
func (g *Subscriptions) hasMissed(r, user *subscription) bool {
	isMember, unchanged := r.reason == "replay", r.log.UnchangedFor
	if user.issuedHere {
		unchanged = r.log.UnchangedForOwn
	}
	return isMember && !(r.uncovered && user.placed && unchanged(user.log, r.place))
}

// countReturn measures the service of a client that resumes. Its gap counts if it has lost messages against the
// operator's intent. Most gaps only say that the client was away for longer than replay.ttl.
func (t *Tracker) countReturn(slot uint32, c *conn.Conn, l *login, user *subscription) {
	// A poll from release 0.9.0 may have no sum, and then gets one gap for the broadcasts.
	missed := t.logs.first(slot, func(r *subscription) bool {
		return r.atLogin && !r.placed && t.logs.hasMissed(r, user) && !(r.uncovered && r.group == 0)
	}) != nil
	if behind := user.placed && user.place != user.log.End(); behind || !user.placed {
		t.conns.CountReturn(slot, c, l.last, behind)
	}
	nextPoll := c.Protocol().Polled && l.user.WasAway && l.user.Away < router.ReturnTime
	if nextPoll {
		t.conns.ContinuePoll(slot, l.user.Away)
	}
	lost, full := uint32(1), false
	if user.log.Exists() {
		_, full = user.log.Overflowed()
		if user.log.TakeDrops() {
			lost = 0
		}
	}
	switch {
	case !missed:
	case t.node.RouterKnobs.ReplayTTL.Get() < router.ReturnTime:
		t.conns.CountGap(slot, c, "replay.ttl", lost)
	case full && user.want != nil && !user.placed:
		t.conns.CountGap(slot, c, "replay", lost*uint32(max(1, user.log.Lacks(*user.want))))
	case nextPoll && l.fromHere:
		t.conns.CountGap(slot, c, "poll", 1)
	}
}

// connectionGap sends the gap for the user's log, and for all that shares it. It leads from one position to another,
// which is empty if the position stays.
func (t *Tracker) connectionGap(slot uint32, c *conn.Conn, after, pos string) {
	t.sendGap(slot, c, protocol.Gap{After: after, Pos: pos})
	if c.Protocol().Polled { // other transports get the last values when they join
		c.Set(conn.FlagMissed)
	}
}

// jumped reports stored messages that the store has lost or deleted, or withholds.
func (t *Tracker) jumped(slot uint32, c *conn.Conn, reason, before string) {
	t.sendGap(slot, c, protocol.Gap{Reason: reason, After: before, Pos: t.stored.Position(slot, c)})
}

// staleList notifies a poll that it may have missed join and leave frames of a group, but no message. The poll
// continues, because every change of nodes causes this gap.
func (t *Tracker) staleList(slot uint32, c *conn.Conn, group string) {
	t.out.Event(slot, c, protocol.GroupGap{Reason: "presence", Group: group})
}

// restart sends the gap for a subscription whose next message is not in its log, and continues with the messages that the
// log still has, if there is a log.
func (g *Subscriptions) restart(slot uint32, c *conn.Conn, r *subscription) {
	t := g.tracker
	switch {
	case r.name.IsUser:
		g.conns.CountGap(slot, c, "replay", 1)
		before := t.bufferPosition(slot, c)
		g.skipMissing(slot, c, r)
		t.connectionGap(slot, c, before, "")
	case r.implicit:
		frame := protocol.GroupPosition{Group: r.name.Text, GroupPos: g.skipMissing(slot, c, r)}
		t.incomplete(slot, c)
		g.finishRestart(slot, c, r, frame, true)
	default:
		if g.lostEarly(r) {
			g.conns.CountGap(slot, c, "group_log", 1)
		}
		if r.want != nil && r.log.Exists() && !r.placed {
			g.conns.CountReturn(slot, c, r.want.String(), false)
		}
		t.sendGap(slot, c, protocol.GroupGap{Reason: r.reason, Group: r.name.Text, GroupPos: g.skipMissing(slot, c, r)})
		if r.log.Exists() {
			g.afterGap(slot, r.name.Text)
		}
	}
}

// finishRestart follows the connection's gap for an implicit subscription. The frame has no position if the client must
// discard its own.
func (g *Subscriptions) finishRestart(slot uint32, c *conn.Conn, r *subscription, frame protocol.GroupPosition, missed bool) {
	if g.needsFrame(r) {
		g.out.Event(slot, c, frame)
		r.owesPosition = frame.GroupPos == ""
	}
	if missed && r.group != 0 && !r.uncovered { // an uncovered group has sent its last value at the join
		g.afterGap(slot, r.name.Text)
	}
}

// lostEarly reports whether a gap in a group stands for messages that the log should still have had. Other gaps follow
// an absence of more than replay.ttl, or only say that the node cannot tell.
func (g *Subscriptions) lostEarly(r *subscription) bool {
	if !r.log.Exists() {
		return r.reason == "replay" // a refused subscription counts by itself
	}
	age, full := r.log.Overflowed()
	return r.placed || full && age < router.ReturnTime || g.node.RouterKnobs.ReplayTTL.Get() < router.ReturnTime
}

// Removed notifies a resumable connection that a back end has taken it out of a group.
func (t *Tracker) Removed(slot uint32, c *conn.Conn, group string) {
	if c.Is(conn.FlagResume) {
		t.sendGap(slot, c, protocol.GroupGap{Reason: "removed", Group: group})
		if c.Protocol().Polled { // no message follows this gap
			c.Set(conn.FlagAnswer)
			t.conns.MarkDirty(slot)
		}
	}
}

func (t *Tracker) sendGap(slot uint32, c *conn.Conn, gap protocol.Event) {
	if c.Receiving() {
		t.out.Event(slot, c, gap)
		t.out.EndPollSoon(slot, c)
	}
}

// LostOnce is like Lost, but gives a connection only one gap until ResetLost.
func (t *Tracker) LostOnce(h push.Handle) {
	if c := t.conns.At(h); c == nil || c.State() != conn.StateOpen {
		return
	}
	if t.notified == nil {
		t.notified = map[push.Handle]bool{}
	}
	if !t.notified[h] {
		t.notified[h] = true
		t.Lost(h)
	}
}

// ResetLost must be called before LostOnce reports a loss that may be newer than its last gap.
func (t *Tracker) ResetLost() { t.notified = nil }

// offer queues a message that no source can replay, and takes over the reference. The reference 0 is a lost message.
func (t *Tracker) offer(slot uint32, c *conn.Conn, msg slab.Ref) {
	if msg == 0 {
		t.Lost(t.conns.Handle(slot))
	} else {
		t.out.Offer(slot, c, msg, 0)
	}
}
