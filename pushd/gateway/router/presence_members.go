package router

// PresenceMembers returns the members of a presence group as this node's clients know them, with the number of
// connections that each has to this node. A member without a connection is listed until their leave frame is sent.
func (r *Router) PresenceMembers(group string) map[string]int {
	members := r.Presence.Local(group)
	for _, member := range r.Rosters.Members(group) {
		if _, ok := members[member]; !ok {
			members[member] = 0
		}
	}
	return members
}

// Local returns the number of connections of each member who is connected to this node or has not left it yet.
func (p *Presence) Local(group string) map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	members := map[string]int{}
	for member, g := range p.groups[group] {
		if g.conns > 0 || g.told {
			members[member] = int(g.conns)
		}
	}
	return members
}
