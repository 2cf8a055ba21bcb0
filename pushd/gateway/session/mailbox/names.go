package mailbox

import "github.com/pushfleet/pushfleet/pushd/gateway/session/conn"

// A gateway gets stored messages only for the users and groups that it has registered with the
// store. This file holds a client back until that is done: a client that is told that it has
// joined gets every message that is stored afterwards.

// track begins to report the loop's users and groups to the shards of which the node has no replica. That waits for
// the first mailbox, so that a node without a store keeps no second table of names.
func (s *shards) track() {
	if s.tracking || s.layout == nil || !s.layout.Counts() {
		return
	}
	s.tracking = true
	for slot := uint32(1); slot < s.conns.High(); slot++ {
		if c := s.conns.Conn(slot); c.State() != conn.StateFree {
			s.eachName(slot, c, s.layout.Add)
		}
	}
}

// eachName calls do with the users and groups of a connection, if the loop tracks them.
func (s *shards) eachName(slot uint32, c *conn.Conn, do func(group bool, name string)) {
	if !s.tracking {
		return
	}
	for _, user := range s.conns.Users(slot) {
		do(false, user)
	}
	for _, group := range s.groupsOf(c) {
		do(true, group)
	}
}

// addName reports a user or group that a connection has joined to the Receivers.
func (s *shards) addName(group bool, name string) {
	if s.tracking {
		s.layout.Add(group, name)
	}
}

// removeName undoes addName.
func (s *shards) removeName(group bool, name string) {
	if s.tracking {
		s.layout.Remove(group, name)
	}
}

// register pauses a connection's output until the store knows of a user or group that the connection has just
// gained. It reports whether that takes a wait.
func (m *Set) register(slot uint32, name string, group bool) (waits bool) {
	if !m.table.exists() || !m.store.Inbox.Prepares() {
		return false
	}
	h := m.conns.Handle(slot)
	registered := func() {
		m.out.Unpause(h)
		if c := m.conns.At(h); c != nil && !group && c.State() == conn.StateOpen {
			m.tracker.Announce(slot, nil, m.GroupNames(c)) // the followed groups are among them now
		}
	}
	var users, groups []string
	if group {
		groups = []string{name}
	} else {
		users = []string{name}
	}
	waits = m.store.Inbox.Prepare(users, groups, func() { m.loop.Call(registered) })
	if waits {
		m.out.Pause(h)
	}
	return waits
}
