package router

// Erase drops a user's replay buffer and membership overrides. A ban stays in force.
func (r *Router) Erase(user string) {
	r.Orders.mu.Lock()
	r.Orders.keep(user, func(e order) bool { return e.group == "" })
	r.Orders.mu.Unlock()
	r.withRing(user, func(s *shard, ring uint32) {
		u := s.rings[ring].user
		if s.online(u) || r.telling.Load() { // the ring must keep numbering
			s.emptyRing(ring)
			return
		}
		s.gone.remove(ring, s.goneLinks)
		s.offline--
		s.dropRing(ring)
		s.remove(u)
	})
}
