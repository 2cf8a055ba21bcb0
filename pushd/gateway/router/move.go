package router

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

// This file moves replay buffers between nodes. Package replay describes the steps.

// KnowsPosition reports whether the position of a request is valid on this node.
func (r *Router) KnowsPosition(q *replay.Request) (ok bool) {
	r.withBuffer(q.User, func(b replay.Buffer) { ok = b.Knows(q) })
	return ok
}

// Cut is described at replay.Buffer.
func (r *Router) Cut(q *replay.Request) {
	r.withBuffer(q.User, func(b replay.Buffer) { b.Cut(q) })
}

// Snapshot copies a buffer for another node. It returns nil if the position is unknown.
func (r *Router) Snapshot(q *replay.Request) (snapshot *replay.Snapshot) {
	for _, group := range q.Groups {
		switch {
		case r.Activity.IsWatched(group), r.KnowsGroup([]byte(group)):
		case r.Keeps():
			r.Activity.CheckLapse(group)
		default: // The other nodes stopped forwarding when the last member left.
			r.Activity.AssumeSent(group)
		}
	}
	r.withBuffer(q.User, func(b replay.Buffer) { snapshot = b.Snapshot(q) })
	return snapshot
}

// NewDecoder returns a decoder for the snapshots of other nodes.
func (r *Router) NewDecoder() *replay.Decoder { return r.buffers.NewDecoder() }

// ResumeFrom fills out for a client with a position from another node. It releases the snapshot, which may be nil.
func (r *Router) ResumeFrom(q *replay.Request, snapshot *replay.Snapshot, out *replay.Resume) {
	defer snapshot.Release()
	out.Gap, out.Messages, out.Pos = true, nil, q.LoginPos
	r.withBuffer(q.User, func(b replay.Buffer) {
		b.ResumeFrom(q, snapshot, out)
		r.importIDs(q.User, b, snapshot, 1)
	})
}

// IdleUsers yields a request for the whole buffer of each user without a connection.
func (r *Router) IdleUsers(yield func(replay.Request) bool) {
	for i := range r.shards {
		for _, q := range r.shards[i].idleUsers() {
			if !yield(q) {
				return
			}
		}
	}
}

func (s *shard) idleUsers() (all []replay.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for b := range s.buffers.Idle {
		user := string(s.appendName(nil, &s.users[b.Owner()]))
		all = append(all, replay.Request{User: user, Epoch: s.r.epoch, After: b.First(), Whole: true})
	}
	return all
}

// Hold prepares for Adopt. It buffers a user's messages as if a client had connected and disconnected.
func (r *Router) Hold(q *replay.Request) error {
	return r.withNewBuffer([]byte(q.User), func(b replay.Buffer, connected bool) error {
		if !connected {
			b.Connect(nil)
			b.Disconnect(true)
		}
		q.LoginPos = b.Pos()
		return nil
	})
}

// HoldGroup prepares for replay.Activity.Adopt. It watches a group as if a member had come and gone.
func (g *Groups) HoldGroup(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if name == "" || g.find([]byte(name)).index != 0 {
		return
	}
	g.Activity.Joined(name)
	g.known(true, []byte(name), true)
	g.known(true, []byte(name), false)
	g.Activity.Emptied(name)
}

// Adopt makes the positions of a stopping node's buffer valid on this node. It releases the snapshot.
func (r *Router) Adopt(q *replay.Request, snapshot *replay.Snapshot) {
	defer snapshot.Release()
	r.withBuffer(q.User, func(b replay.Buffer) {
		b.Adopt(q, snapshot)
		r.importIDs(q.User, b, snapshot, 0)
	})
}

// importIDs makes Route drop further copies of a snapshot's messages, unless the user has other clients here.
// own is the number of connections that the snapshot is for. The caller has locked the buffer.
func (r *Router) importIDs(user string, b replay.Buffer, snapshot *replay.Snapshot, own int64) {
	s, _ := r.lookup([]byte(user))
	if _, sessions := s.holds(b.Owner(), 0); snapshot != nil && sessions <= own && !b.HasAbsentClient() {
		b.ImportIDs(snapshot)
	}
}
