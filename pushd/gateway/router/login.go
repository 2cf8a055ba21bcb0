package router

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// Login makes user reachable over the connection h, whose list begins with
// head, and returns the list's new head. Logging in twice changes nothing. A
// resume that is not nil makes the user resumable and is filled under the same
// lock: what was published before is in the user's log, what comes after is routed to h.
// Errors are ErrName, ErrUsers, ErrSessions, revocation.ErrBarred and ErrFull.
//
// Only the loop that owns h may call it, as Logout and Drop.
func (r *Router) Login(user string, h push.Handle, head Link, resume *Resume) (Link, error) {
	if head != 0 && resume == nil {
		return r.LoginFurther(user, h, head)
	}
	return r.login(user, h, head, resume, nil)
}

// LoginFurther is Login for a connection that has had another user, who may have logged out. Messages are routed
// to the new session only once Config.Share is done.
func (r *Router) LoginFurther(user string, h push.Handle, head Link) (Link, error) {
	if r.share == nil {
		return r.login(user, h, head, nil, nil)
	}
	var release func()
	head, err := r.login(user, h, head, nil, func(s *shard, u uint32) { release = s.suspend(u, h) })
	if release != nil {
		r.share(r.Users(h, head), release)
	}
	return head, err
}

// login calls added, unless it is nil, for a new session while its shard is still locked.
func (r *Router) login(user string, h push.Handle, head Link, resume *Resume, added func(s *shard, u uint32)) (Link, error) {
	if user == "" || len(user) > push.UserIDMax {
		return head, ErrName
	}
	users := int64(0)
	r.walk(h, head, func(*shard, Link, session) bool { users++; return true })
	name := []byte(user)
	s, tag := r.lookup(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, name)
	if u != 0 {
		if again, n := s.holds(u, h); again {
			if resume != nil {
				s.openLog(u, user, resume)
			}
			return head, nil
		} else if n >= r.knobs.SessionsMax.Get() {
			return head, ErrSessions
		}
	}
	switch {
	case users >= r.knobs.UsersMax.Get():
		return head, ErrUsers
	case r.Revocations.BarredFor(user) > 0: // looked at under the lock: who bars a user sees either this or the connection
		return head, revocation.ErrBarred
	}
	if u != 0 {
		s.logOf(u).EnterFurther()
	}
	head, u, err := s.login(tag, u, name, h, head)
	if err == nil && resume != nil {
		s.openLog(u, user, resume)
	}
	if err == nil && added != nil {
		added(s, u)
	}
	return head, err
}

// login adds a session to the user u, whom it creates if that is 0. It returns the user, or 0 with an error.
func (s *shard) login(tag, u uint32, name []byte, h push.Handle, head Link) (Link, uint32, error) {
	fresh := u == 0
	if fresh {
		if u = s.insert(tag, name); u == 0 {
			return head, 0, ErrFull
		}
	}
	l, ok := s.attach(u, h, head)
	if !ok { // a first session needs no link
		return head, 0, ErrFull
	}
	if fresh && s.r.turn != nil {
		s.r.turn(false, name, true)
	}
	return l, u, nil
}

// Logout takes user off the connection and returns the list's new head. ok is
// false if it was not logged in there.
func (r *Router) Logout(user string, h push.Handle, head Link) (newHead Link, ok bool) {
	var last, found, after Link
	name := []byte(user)
	r.walk(h, head, func(s *shard, l Link, e session) bool {
		if s.named(&s.users[e.user], name) {
			found, after = l, *e.next
			return false
		}
		last = l
		return true
	})
	if found == 0 {
		return head, false
	}
	if last == 0 {
		head = after
	} else {
		r.relink(last, h, after)
	}
	r.end(found)
	if r.share != nil { // the next user's messages must not come after later ones of this user
		r.share([]string{user}, nil)
	}
	return head, true
}

func (r *Router) relink(l Link, h push.Handle, next Link) {
	s := &r.shards[l.shard()]
	s.mu.Lock()
	if e, ok := s.at(l, h); ok {
		*e.next = next
	}
	s.mu.Unlock()
}

// Drop forgets a connection that has ended. It returns false if a login in the list is not that connection's.
func (r *Router) Drop(h push.Handle, head Link) (found bool) {
	for head != 0 {
		s := &r.shards[head.shard()]
		s.mu.Lock()
		e, ok := s.at(head, h)
		if !ok {
			s.mu.Unlock()
			return false
		}
		next := *e.next
		s.end(head, e.user)
		s.mu.Unlock()
		head = next
	}
	return true
}

func (r *Router) end(l Link) {
	s := &r.shards[l.shard()]
	s.mu.Lock()
	defer s.mu.Unlock()
	u := l.index()
	if l.more() {
		u = s.links[u].user
	}
	s.end(l, u)
}

// end removes one session, and its user after the last one.
func (s *shard) end(l Link, u uint32) {
	s.detach(l)
	if s.online(u) {
		if !s.r.copying.Load() { // the copy of a connection has no client
			s.logOf(u).Share()
		}
		return
	}
	if s.r.turn != nil {
		s.r.turn(false, s.appendName(nil, &s.users[u]), false)
	}
	s.logOf(u).Leave()
	s.remove(u)
}

// walk calls f with each of a connection's users, under the shard's lock, until
// f returns false. A list that changes meanwhile may end early.
func (r *Router) walk(h push.Handle, head Link, f func(*shard, Link, session) bool) {
	// The bound only matters to a stale reader that is led in a circle.
	for n := 0; head != 0 && n < 1<<16; n++ {
		s := &r.shards[head.shard()]
		s.mu.Lock()
		e, ok := s.at(head, h)
		if ok {
			next := *e.next
			ok = f(s, head, e)
			head = next
		}
		s.mu.Unlock()
		if !ok {
			return
		}
	}
}

// Users returns the users of a connection, the last login first. It may be
// called from any goroutine; if the connection changes meanwhile, some may be
// missing.
func (r *Router) Users(h push.Handle, head Link) (users []string) {
	r.walk(h, head, func(s *shard, _ Link, e session) bool {
		users = append(users, string(s.appendName(nil, &s.users[e.user])))
		return true
	})
	return users
}

// First returns the user that logged in last on a connection; "" if none.
func (r *Router) First(h push.Handle, head Link) string { return string(r.AppendFirst(nil, h, head)) }

// AppendFirst appends the result of First to dst.
func (r *Router) AppendFirst(dst []byte, h push.Handle, head Link) []byte {
	r.walk(h, head, func(s *shard, _ Link, e session) bool {
		dst = s.appendName(dst, &s.users[e.user])
		return false
	})
	return dst
}
