package session

import (
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// Use is what one open connection counts towards the limits of the node.
type Use struct {
	Site          netip.Addr // as conns.address_max counts it; not valid for a trusted proxy
	User, App     string     // of its first login
	Users, Groups int        // without the groups that its users follow
}

// useSlots is the number of slots that one call of Uses visits, so that the loop is not held up.
const useSlots = 4096

// Uses describes the clients in some slots. from is 0 for the first call, and next is 0 after the last. Call it on the loop.
func (t *Table) Uses(from uint32) (all []Use, next uint32) {
	end := t.conns.Cols.Used.Load()
	for slot := max(1, from); slot < min(end, from+useSlots); slot++ {
		c := t.conns.Conn(slot)
		if c.State() != conn.StateOpen || c.Is(conn.FlagCheckUser) {
			continue
		}
		use := Use{Site: t.conns.SiteOf(c), App: t.conns.AppName(c), Groups: t.members.LimitedGroups(slot, c)}
		users := t.conns.Users(slot)
		use.Users = len(users)
		if len(users) > 0 {
			use.User = users[len(users)-1]
		}
		if !push.IsTestUser(use.User) {
			all = append(all, use)
		}
	}
	if from+useSlots >= end {
		return all, 0
	}
	return all, from + useSlots
}
