package position

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// This file has one function for each kind of gap. The kinds differ in what happens to the client's position.
// Messages that a full queue drops are not among them: package output reports those by their frame numbers.

// Lost reports a lost message that no source can replay. The gap has no position.
func (t *Tracker) Lost(h push.Handle) {
	if c := t.conns.At(h); c != nil {
		t.conns.CountGap(h.Slot(), c, "fleet", 1)
		t.sendGap(h.Slot(), c, protocol.Gap{})
		c.Set(conn.FlagMissed)
		t.conns.MarkDirty(h.Slot())
	}
}

// incomplete reports messages that a connection may have missed, although its position stays valid.
func (t *Tracker) incomplete(slot uint32, c *conn.Conn) {
	t.sendGap(slot, c, protocol.Gap{After: t.stored.frames.position(slot, c)})
}

// joinedLate reports the messages that followed groups may have had before a connection joined them. A hole in the
// replay buffer repeats the gap if the frame is lost, so the gap leads past that hole unless a message is before it.
func (t *Tracker) joinedLate(slot uint32, c *conn.Conn) {
	gap := protocol.Gap{After: t.stored.frames.position(slot, c)}
	if c.Is(conn.FlagResume) {
		user := t.follows.user(slot, c)
		if !t.follows.awaited(slot) {
			t.node.Router.MarkIncomplete(user)
		}
		hole := t.node.Router.Complete(user, true)
		if hole == t.states[slot].queued+1 && c.Queue.Count == 0 && !t.behind(slot) {
			gap.Pos = t.startAt(slot, c, replay.Place{Pos: hole, Skew: t.states[slot].skew})
		}
	}
	t.sendGap(slot, c, gap)
}

// countReturn measures the service of a client that resumes. Its gap counts if it has lost messages against the
// operator's intent. Most gaps only say that the node cannot tell, as after a broadcast, or that the client was away
// for longer than replay.ttl.
func (t *Tracker) countReturn(slot uint32, c *conn.Conn, q *replay.Resume, last string) {
	if last != "" && (len(q.Messages) > 0 || q.Gap) {
		t.conns.CountReturn(slot, c, last, len(q.Messages) > 0)
	}
	pause, known := q.Pause(t.conns.NowMS)
	nextPoll := q.Poll && known && pause < conn.ReturnTime
	if nextPoll {
		t.conns.ContinuePoll(slot, pause)
	}
	uncounted := max(1, q.Overflow) - min(q.Overflow, q.Dropped)
	switch {
	case q.Gap && t.node.RouterKnobs.ReplayTTL.Get() < conn.ReturnTime:
		t.conns.CountGap(slot, c, "replay.ttl", uncounted)
	case q.Overflow > 0:
		t.conns.CountGap(slot, c, "replay", uncounted)
	case q.Gap && nextPoll:
		t.conns.CountGap(slot, c, "poll", 1)
	}
}

// checkReplay sends a gap if the replay buffer lacks messages. The gap leads from the position that the client has
// sent to start. For a connection that has caught up before, both are empty.
func (t *Tracker) checkReplay(slot uint32, c *conn.Conn, lacks bool, last, start string) {
	if !lacks {
		return
	}
	if last == "" && start == "" {
		last = t.bufferPosition(slot, c)
	}
	t.sendGap(slot, c, protocol.Gap{After: last, Pos: start})
	t.logs.noteConnectionGap(slot)
	if c.Protocol().Polled { // other transports get the last values when they join
		c.Set(conn.FlagMissed)
	}
}

// jump calls move, which reports whether it has moved mailboxes past messages that the store has lost or deleted.
// The gap then leads from the old position to the new one. reason is that of protocol.Gap.
func (r *backlog) jump(slot uint32, c *conn.Conn, reason string, move func() bool) {
	before := r.frames.position(slot, c)
	if move() {
		if !c.Is(conn.FlagFresh) || reason != "" { // without a position, the gap is only a precaution
			r.conns.CountGap(slot, c, "retention", 1)
		}
		r.tracker.sendGap(slot, c, protocol.Gap{Reason: reason, After: before, Pos: r.frames.position(slot, c)})
	}
}

// reasonOf returns the reason for the gap before a batch.
func reasonOf(got *store.Batch) string {
	if got.Parked > 0 {
		return "parked"
	}
	return ""
}

// staleList notifies a poll that it may have missed join and leave frames of a group, but no message. The poll
// continues, because every change of nodes causes this gap.
func (t *Tracker) staleList(slot uint32, c *conn.Conn, group string) {
	t.out.Event(slot, c, protocol.GroupGap{Reason: "presence", Group: group})
}

// restart sends a gap for one group, and continues with the messages that its log still has, if there is a log.
func (g *GroupLogs) restart(slot uint32, c *conn.Conn, r *groupReplay) {
	if g.lostEarly(r) {
		g.conns.CountGap(slot, c, "group_log", 1)
	}
	gap := protocol.GroupGap{Reason: r.reason, Group: r.name}
	if r.log.Exists() {
		gap.GroupPos = g.skipMissing(slot, c, r)
	}
	g.tracker.sendGap(slot, c, gap)
}

// lostEarly reports whether a gap in a group stands for messages that the log should still have had. Other gaps follow
// an absence of more than replay.ttl, or only say that the node cannot tell.
func (g *GroupLogs) lostEarly(r *groupReplay) bool {
	if !r.log.Exists() {
		return r.reason == "replay" // a refused subscription counts by itself
	}
	return r.placed || r.log.Overflowed(conn.ReturnTime) || g.node.RouterKnobs.ReplayTTL.Get() < conn.ReturnTime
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
