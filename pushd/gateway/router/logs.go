package router

import (
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
)

// Resume is where a resumable connection starts in its user's log. All later messages are routed to the connection.
type Resume struct {
	Log   recent.Log // none if the node has too many
	Place recent.Place
	// Away is the time since the user's last connection closed, if WasAway is set.
	Away    time.Duration
	WasAway bool
}

// openLog makes a user resumable. The caller holds the shard's lock, and has attached the session.
func (s *shard) openLog(u uint32, name string, to *Resume) {
	logs := &s.r.Logs.Users
	if s.users[u].log == 0 {
		to.Away, to.WasAway = logs.Of([]byte(name)).Away()
		_, sessions := s.holds(u, 0)
		s.users[u].log = logs.Open(name, sessions > 1).Row()
	}
	if to.Log = s.logOf(u); to.Log.Exists() {
		to.Place = to.Log.End()
	}
}

// inheritLog gives the log of a predecessor to a user's connections. The caller holds the shard's lock.
func (s *shard) inheritLog(u uint32, log recent.Log) {
	if u != 0 && log.Exists() {
		log.Enter(true)
		s.users[u].log = log.Row()
	}
}

// logOf returns the log that a user's connections have opened, if there is one.
func (s *shard) logOf(u uint32) recent.Log { return s.r.Logs.Users.InUse(s.users[u].log) }

// UserLog returns the log of a connection's first user, if there is one. sole reports whether that user has no other
// connection. Only the loop that owns the connection may call it.
func (r *Router) UserLog(h push.Handle, head Link) (log recent.Log, sole bool) {
	r.walk(h, head, func(s *shard, _ Link, e session) bool {
		_, sessions := s.holds(e.user, 0)
		log, sole = s.logOf(e.user), sessions == 1
		return false
	})
	return log, sole
}

// LogOf returns the log of a group by the group's index, unless the group has lost its members. The index 0 stands for
// broadcasts.
func (g *Groups) LogOf(idx uint32) recent.Log {
	if idx == 0 {
		return g.Logs.Groups.Of([]byte(recent.Broadcasts))
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.Logs.Groups.At(g.indexes.row(idx))
}

// HasReceivers reports whether a user has a connection, or a group a member.
func (r *Router) HasReceivers(name recent.Name) bool {
	if name.IsUser {
		return r.Online([]byte(name.Text))
	}
	idx, _ := r.GroupLookup([]byte(name.Text))
	return idx != 0
}

// Expire drops old messages and logs. Call it about once a second, from one goroutine.
func (r *Router) Expire() {
	r.expirePolls()
	if !r.copying.Load() {
		r.Logs.Expire()
	}
}

// Erase drops the logs of some users, and of all users whose names have a prefix unless that is empty. The log of a
// connected user loses only its messages.
func (r *Router) Erase(users []string, prefix string) {
	for _, user := range users {
		if log := r.Logs.Users.Of([]byte(user)); log.Exists() {
			log.Erase(r.copying.Load())
		}
	}
	if prefix == "" {
		return
	}
	r.Logs.Each(func(log recent.Log) {
		if name := log.Status().Name; name.IsUser && strings.HasPrefix(name.Text, prefix) {
			log.Erase(r.copying.Load())
		}
	})
}
