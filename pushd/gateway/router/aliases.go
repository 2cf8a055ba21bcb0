package router

import (
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Aliases knows the users that a dialect's connections have proved to be without a login, as members of presence
// groups. An alias lets operators and back ends find a connection, but routes no message to it. Aliases is safe for
// concurrent use.
type Aliases struct {
	mu     sync.RWMutex
	byUser map[string]map[push.Handle]int // number of groups
	byConn map[push.Handle][]string
}

// Add counts one more reason for an alias, until Remove.
func (a *Aliases) Add(user string, h push.Handle) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byUser == nil {
		a.byUser = map[string]map[push.Handle]int{}
		a.byConn = map[push.Handle][]string{}
	}
	if a.byUser[user] == nil {
		a.byUser[user] = map[push.Handle]int{}
	}
	a.byUser[user][h]++
	if a.byUser[user][h] == 1 {
		a.byConn[h] = append(a.byConn[h], user)
	}
}

// Remove undoes one Add.
func (a *Aliases) Remove(user string, h push.Handle) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch conns := a.byUser[user]; {
	case conns[h] == 0:
		return
	case conns[h] > 1:
		conns[h]--
		return
	case len(conns) == 1:
		delete(a.byUser, user)
	default:
		delete(conns, h)
	}
	a.byConn[h] = slices.DeleteFunc(a.byConn[h], func(u string) bool { return u == user })
	if len(a.byConn[h]) == 0 {
		delete(a.byConn, h)
	}
}

// Connections returns a user's Sessions, and the connections that have the user as an alias.
func (r *Router) Connections(user string) []push.Handle {
	sessions := r.Sessions(user)
	all := sessions
	r.Aliases.mu.RLock()
	defer r.Aliases.mu.RUnlock()
	for h := range r.Aliases.byUser[user] {
		if !slices.Contains(sessions, h) {
			all = append(all, h)
		}
	}
	return all
}

// UsersAndAliases returns the Users of a connection, followed by its other aliases.
func (r *Router) UsersAndAliases(h push.Handle, head Link) []string {
	all := r.Users(h, head)
	r.Aliases.mu.RLock()
	defer r.Aliases.mu.RUnlock()
	for _, user := range r.Aliases.byConn[h] {
		if !slices.Contains(all, user) {
			all = append(all, user)
		}
	}
	return all
}

// FirstOrAlias returns the user under which reports list a connection, or "".
func (r *Router) FirstOrAlias(h push.Handle, head Link) string {
	if head != 0 {
		return r.First(h, head)
	}
	r.Aliases.mu.RLock()
	defer r.Aliases.mu.RUnlock()
	if aliases := r.Aliases.byConn[h]; len(aliases) > 0 {
		return aliases[0]
	}
	return ""
}
