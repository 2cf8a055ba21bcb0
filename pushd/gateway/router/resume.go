package router

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

// Only the loop that owns a connection may call the methods in this file with its handle.
// They use the replay buffer of the connection's first user.

// withConnBuffer calls f with the locked replay buffer of a connection, if there is one.
func (r *Router) withConnBuffer(h push.Handle, head Link, f func(*shard, replay.Buffer)) {
	r.walk(h, head, func(s *shard, _ Link, e session) bool {
		if b, ok := s.bufferOf(e.user); ok {
			f(s, b)
		}
		return false
	})
}

// withSoleBuffer is like withConnBuffer, but does nothing if the user may have other clients.
func (r *Router) withSoleBuffer(h push.Handle, head Link, f func(replay.Buffer)) {
	r.withConnBuffer(h, head, func(s *shard, b replay.Buffer) {
		if _, sessions := s.holds(b.Owner(), 0); sessions <= 1 && !b.HasAbsentClient() {
			f(b)
		}
	})
}

// Missed returns the messages between two positions, with one reference each. They have not reached the connection,
// because publishers have overtaken each other or the loop queue was full. gap reports that some are gone.
func (r *Router) Missed(h push.Handle, head Link, after, before uint32) (missed []replay.Message, gap bool) {
	r.withConnBuffer(h, head, func(_ *shard, b replay.Buffer) { missed, gap = b.Between(after, before) })
	return missed, gap
}

// IDAt is described at replay.Buffer.
func (r *Router) IDAt(h push.Handle, head Link, pos uint32) (id uint64) {
	r.withConnBuffer(h, head, func(_ *shard, b replay.Buffer) { id = b.IDAt(pos) })
	return id
}

// Continue returns the rest of a replay after a position.
func (r *Router) Continue(h push.Handle, head Link, after uint32) *replay.Resume {
	q := &replay.Resume{Pos: after, Gap: true}
	r.withConnBuffer(h, head, func(_ *shard, b replay.Buffer) { b.Replay(after, q) })
	return q
}

// PollEnded records that a poll has ended with all fan-outs that its loop has taken.
func (r *Router) PollEnded(h push.Handle, head Link, groups []string) {
	if number, ok := r.Activity.Settled(h.Loop(), groups); ok {
		r.withSoleBuffer(h, head, func(b replay.Buffer) { b.SetPolled(number) })
	}
}

// Received records that a client has answered a ping which followed its last message. Unless the user may have another
// client, the buffer drops the messages that are older than replay.ttl. now is in ns of the node's clock.
func (r *Router) Received(h push.Handle, head Link, now int64) {
	r.withSoleBuffer(h, head, func(b replay.Buffer) { b.DropBefore(now - int64(r.knobs.ReplayTTL.Get())) })
}

// NoteDrops is described at replay.Buffer.
func (r *Router) NoteDrops(h push.Handle, head Link, n uint32) {
	r.withConnBuffer(h, head, func(_ *shard, b replay.Buffer) { b.NoteDrops(n) })
}

// ReservePos returns a position for a frame that cannot be replayed, or 0 if the user has other clients.
// If the frame is lost, the client resumes from an earlier position and gets a gap.
func (r *Router) ReservePos(h push.Handle, head Link) (at replay.Place) {
	r.withSoleBuffer(h, head, func(b replay.Buffer) {
		b.AddHole()
		at = b.Head()
	})
	return at
}

// ForceGap gives q a gap, which the next resume repeats if the frame is lost.
func (r *Router) ForceGap(h push.Handle, head Link, q *replay.Resume) {
	if !q.Gap {
		q.SkipHole(r.ReservePos(h, head).Pos)
	}
	q.Gap = true
}

// MarkIncomplete is described at replay.Buffer.
func (r *Router) MarkIncomplete(user string) { r.withBuffer(user, replay.Buffer.MarkIncomplete) }

// Complete is described at replay.Buffer.
func (r *Router) Complete(user string, missed bool) (hole uint32) {
	r.withBuffer(user, func(b replay.Buffer) { hole = b.Complete(missed) })
	return hole
}
