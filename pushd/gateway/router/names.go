package router

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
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

// Names calls f with every user and group. f must not call the router, nor keep the name.
func (r *Router) Names(f func(group bool, name []byte)) {
	r.eachUser(func(_ *shard, _ uint32, name []byte) { f(false, name) })
	for _, name := range r.GroupNames() {
		f(true, []byte(name))
	}
}

// Interrupt records that some users may lack a message: a client that resumes from before this
// point gets a gap. It returns the users' connections, which need a gap now.
func (r *Router) Interrupt(missed func(user []byte) bool) (handles []push.Handle) {
	r.eachUser(func(s *shard, u uint32, name []byte) {
		if !missed(name) {
			return
		}
		handles = s.handles(u, handles)
		if b, ok := s.bufferOf(u); ok {
			b.AddHole()
		}
	})
	return handles
}

// Unwatch says that the node no longer gets the messages of a group whose members have left.
func (r *Router) Unwatch(group string) {
	if !r.dropLog(group) { // a member has just joined, and the node subscribes anew
		r.Logs.Interrupt([]byte(group))
	}
	if r.KnowsGroup([]byte(group)) { // Another group in the same bucket hides the lapse.
		r.Activity.AssumeSent(group)
	}
}

// UnwatchAll is Unwatch for all groups without members.
func (r *Router) UnwatchAll() {
	for _, group := range r.Logs.Names() {
		r.dropLog(group)
	}
	r.Activity.AssumeSentToEmptied()
}

// Connected calls f with every user who has a connection. f must not call the router.
func (r *Router) Connected(f func(user string)) {
	var handles []push.Handle
	r.eachUser(func(s *shard, u uint32, name []byte) {
		if handles = s.handles(u, handles[:0]); len(handles) > 0 {
			f(string(name))
		}
	})
}
