package mailbox

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// A gateway gets stored messages only for the users and groups that it has registered with the
// store. This file holds a client back until that is done: a client that is told that it has
// joined gets every message that is stored afterwards.

// track begins to report the loop's users and groups to the shards of which the node has no replica. That waits for
// the first mailbox, so that a node without a store keeps no second table of names.
func (m *Set) track() {
	if m.tracking || m.layout == nil || !m.layout.Counts() {
		return
	}
	m.tracking = true
	for slot := uint32(1); slot < m.Slots.High(); slot++ {
		if c := &m.Conns[slot]; c.State != conn.StateFree {
			m.eachName(slot, c, m.layout.Add)
		}
	}
}

// eachName calls do with the users and groups of a connection, if the loop tracks them.
func (m *Set) eachName(slot uint32, c *conn.Conn, do func(group bool, name string)) {
	if !m.tracking {
		return
	}
	for _, user := range m.Router.Users(m.Handle(slot), c.Users) {
		do(false, user)
	}
	for _, group := range m.GroupsOf(c) {
		do(true, group)
	}
}

// AddName reports a user or group that a connection has joined to the Receivers.
func (m *Set) AddName(group bool, name string) {
	if m.tracking {
		m.layout.Add(group, name)
	}
}

// RemoveName undoes AddName.
func (m *Set) RemoveName(group bool, name string) {
	if m.tracking {
		m.layout.Remove(group, name)
	}
}

// RemoveNames calls RemoveName for all users and groups of a connection.
func (m *Set) RemoveNames(slot uint32, c *conn.Conn) { m.eachName(slot, c, m.RemoveName) }

// Register reports whether an open connection must wait for a user or group that it has just
// joined, and holds its output back meanwhile.
func (m *Set) Register(slot uint32, name string, group bool) (waits bool) {
	if m.First == nil || !m.Shared.Inbox.Prepares() {
		return false
	}
	users, groups, to := []string{name}, []string(nil), m.Handle(slot)
	if group {
		users, groups = nil, users
	}
	if waits = m.Shared.Inbox.Prepare(users, groups, func() { m.Loop.Call(func() { m.registered(to, !group) }) }); waits {
		m.registering[to]++
	}
	return waits
}

func (m *Set) registered(to push.Handle, user bool) {
	if m.registering[to]--; m.registering[to] <= 0 {
		delete(m.registering, to)
	}
	c := m.At(to)
	if c == nil {
		return
	}
	if user && c.State == conn.StateOpen {
		m.out.Announce(to.Slot(), nil, m.GroupsOf(c)) // the user's follows are among them now
	}
	m.MarkDirty(to.Slot())
}

// Mutes reports whether register holds a connection back.
func (m *Set) Mutes(slot uint32, c *conn.Conn) bool {
	return len(m.registering) > 0 && c.State == conn.StateOpen && m.registering[m.Handle(slot)] > 0
}
