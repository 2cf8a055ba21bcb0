package router

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
)

// eachUser calls f with every user of the table, under the lock of their shard.
func (r *Router) eachUser(f func(s *shard, u uint32, name []byte)) {
	var name []byte
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		for _, e := range s.table[:s.mask+1] {
			if e.user != 0 {
				name = s.appendName(name[:0], &s.users[e.user])
				f(s, e.user, name)
			}
		}
		s.mu.Unlock()
	}
}

// GroupNames returns the groups that have members. No group that has members throughout the call is missing.
func (g *Groups) GroupNames() []string {
	names := make([]string, 0, g.Len())
	g.GroupSizes(func(name string, _ int64) { names = append(names, name) })
	return names
}

// GroupSize returns the number of connections in a group.
func (g *Groups) GroupSize(name string) int64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return int64(g.find([]byte(name)).members)
}

// GroupSizes calls f with each group and its number of connections. It holds no lock during
// these calls, so groups that come or go meanwhile may be missed.
func (g *Groups) GroupSizes(f func(name string, members int64)) {
	for row := range g.table.High() {
		name := ""
		g.mu.RLock()
		members := g.byRow[row+1].members
		if members > 0 {
			name = g.table.Name(row + 1)
		}
		g.mu.RUnlock()
		if members > 0 {
			f(name, int64(members))
		}
	}
}

// Names calls f with every user and group that has a receiver, a log or an open answer. It may repeat a name.
func (r *Router) Names(f func(recent.Name)) {
	for _, group := range r.Answers.Groups() {
		f(recent.Name{Text: group})
	}
	var users []string
	r.Connected(func(user string) { users = append(users, user) })
	for _, user := range users {
		f(recent.Name{IsUser: true, Text: user})
	}
	for _, group := range r.GroupNames() {
		f(recent.Name{Text: group})
	}
	r.Logs.Each(func(log recent.Log) {
		if status := log.Status(); status.Exists {
			f(status.Name)
		}
	})
}

// Handles returns the connections of some users.
func (r *Router) Handles(which func(user []byte) bool) (handles []push.Handle) {
	r.eachUser(func(s *shard, u uint32, name []byte) {
		if which(name) {
			handles = s.handles(u, handles)
		}
	})
	return handles
}

// Connected calls f with every user who has a connection. f must not call the router.
func (r *Router) Connected(f func(user string)) {
	r.eachUser(func(_ *shard, _ uint32, name []byte) { f(string(name)) })
}
