package router

import "github.com/pushfleet/pushfleet/pushd/gateway/replay"

// Erase drops a user's replay buffer, and the log that this node holds for the user as a standby.
func (r *Router) Erase(user string) {
	s, _ := r.lookup([]byte(user))
	r.withBuffer(user, func(b replay.Buffer) {
		if s.online(b.Owner()) || r.copying.Load() { // The numbering must continue.
			b.Clear()
		} else {
			s.remove(b.Owner())
		}
	})
	r.forgetPosition(user)
}
