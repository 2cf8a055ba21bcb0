package router

// Connected returns the members of a watched group who have a connection to this node, in no order.
func (p *Presence) Connected(group string) (members []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for member, g := range p.groups[group] {
		if g.conns > 0 {
			members = append(members, member)
		}
	}
	return members
}
