package router

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// Erase drops a user's replay buffer, and records the erasure. A ban stays in force.
func (r *Router) Erase(user string) {
	_ = r.Revocations.Give(new(revocation.Erasure(user)), 0) // a full record is reported as a problem
	s, _ := r.lookup([]byte(user))
	r.withBuffer(user, func(b replay.Buffer) {
		if s.online(b.Owner()) || r.copying.Load() { // The numbering must continue.
			b.Clear()
		} else {
			s.remove(b.Owner())
		}
	})
}
