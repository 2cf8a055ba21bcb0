package router

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

// This file gives a client that changes nodes the messages that it has missed. Package replay describes the steps.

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
		if snapshot == nil {
			return
		}
		// Route then drops further copies of the snapshot's messages, which only another client of the user could need.
		s, _ := r.lookup([]byte(q.User))
		if _, sessions := s.holds(b.Owner(), 0); sessions <= 1 && !b.HasAbsentClient() {
			b.ImportIDs(snapshot)
		} else {
			out.Brought = snapshot.IDs()
		}
	})
}
