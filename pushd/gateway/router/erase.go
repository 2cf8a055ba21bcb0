package router

import "github.com/pushfleet/pushfleet/pushd/gateway/replay"

// Erase drops a user's replay buffer and membership overrides. A ban stays in force.
func (r *Router) Erase(user string) {
	r.Orders.mu.Lock()
	r.Orders.keep(user, func(e order) bool { return isBan(e.group) })
	r.Orders.versions.erase(user, r.knobs.OrdersTTL.Get())
	r.Orders.mu.Unlock()
	s, _ := r.lookup([]byte(user))
	r.withBuffer(user, func(b replay.Buffer) {
		if s.online(b.Owner()) || r.copying.Load() { // The numbering must continue.
			b.Clear()
		} else {
			s.remove(b.Owner())
		}
	})
}
