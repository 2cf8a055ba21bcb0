package api

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Limits of the member lists that a node keeps for their further pages.
const (
	memberListAge  = 5 * time.Second
	memberListsMax = 16
)

// memberList is this node's part of a group at one moment.
type memberList struct {
	members     []pushdapi.Member // by name
	connections int
	inFleet     atomic.Int64 // the number of users on all nodes, once a first page has counted them
}

func newMemberList(users map[string]int) *memberList {
	l := &memberList{members: make([]pushdapi.Member, 0, len(users))}
	for user, connections := range users {
		l.members = append(l.members, pushdapi.Member{User: user, Connections: connections})
		l.connections += connections
	}
	slices.SortFunc(l.members, func(a, b pushdapi.Member) int { return cmp.Compare(a.User, b.User) })
	return l
}

// page returns up to n members whose names follow after. An empty after selects the first page.
func (l *memberList) page(group, after string, n int) pushdapi.Members {
	from, found := slices.BinarySearchFunc(l.members, after, func(m pushdapi.Member, name string) int { return cmp.Compare(m.User, name) })
	if found && after != "" {
		from++
	}
	rest := l.members[from:]
	return pushdapi.Members{Group: group, Count: len(l.members), Connections: l.connections, More: len(rest) > n,
		Members: append([]pushdapi.Member{}, rest[:min(n, len(rest))]...)}
}

type memberListKey struct {
	group          string
	connected, own bool
}

// memberLists keeps the lists that callers are paging through, so that a further page does not walk the whole group
// again. The zero value is empty.
type memberLists struct {
	mu  sync.Mutex
	all map[memberListKey]*memberList
}

// get returns a kept list, or nil.
func (s *memberLists) get(key memberListKey) *memberList {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[key]
}

// replace forgets the earlier list of a group. With keep, it keeps the new one for memberListAge, unless it is full.
func (s *memberLists) replace(key memberListKey, l *memberList, keep bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, key)
	if !keep || len(s.all) >= memberListsMax {
		return
	}
	if s.all == nil {
		s.all = map[memberListKey]*memberList{}
	}
	s.all[key] = l
	kept := weak.Make(l) // so that the timer does not hold a list that was replaced
	time.AfterFunc(memberListAge, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.all[key] == kept.Value() {
			delete(s.all, key)
		}
	})
}
