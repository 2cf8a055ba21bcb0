package feed

func (g *Gateway) UsersWithFollows() int {
	g.table.mu.RLock()
	defer g.table.mu.RUnlock()
	return len(g.table.users)
}
