package stats

import "net/netip"

// Erase removes the name, the address, the groups and the client from the closed connections of a set of users.
func (c *Closed) Erase(erased func(user string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for reason := range c.rings {
		for i := range c.rings[reason].conns {
			if conn := &c.rings[reason].conns[i]; erased(conn.User) || conn.Refused && erased(conn.ClaimedUser) {
				conn.User, conn.ClaimedUser, conn.Peer, conn.Detail = "", "", netip.AddrPort{}, ""
				conn.Groups, conn.Labels.Client, conn.Labels.SocketID = nil, "", ""
			}
		}
	}
}
