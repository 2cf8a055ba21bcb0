package mailbox

import "github.com/pushfleet/pushfleet/pushd/gateway/session/conn"

// This file has the events in the life of a connection.

// UserAdded starts the stored messages and followed groups of a user who has logged in. further is set if the
// connection has other users. After the error router.ErrGroups, the connection must be closed.
func (m *Set) UserAdded(slot uint32, c *conn.Conn, user string, further bool) error {
	waits := m.register(slot, user, false)
	m.shards.addName(false, user)
	m.addUser(slot, user)
	if !waits || !further { // a further user gets only new group messages
		m.follows.await(slot, user)
	}
	_, err := m.follows.join(slot, c, m.FollowedGroups(user))
	return err
}

// UserRemoved undoes UserAdded. The connection stays in its groups.
func (m *Set) UserRemoved(slot uint32, user string) {
	m.shards.removeName(false, user)
	m.removeUser(slot, user)
}

// GroupJoined starts the stored messages of a group that a connection has joined.
func (m *Set) GroupJoined(slot uint32, group string) {
	m.shards.addName(true, group)
	m.addGroups(slot)
	m.register(slot, group, true)
}

// GroupLeft undoes GroupJoined.
func (m *Set) GroupLeft(slot uint32, group string) {
	m.shards.removeName(true, group)
	m.leaveGroup(slot)
	if j := m.joins.pending[slot]; j != nil {
		delete(j.starts, group)
	}
	m.ReasonChanged(slot, m.conns.Conn(slot))
}

// Leave forgets a session that ends. The connection must still have its users and groups.
func (m *Set) Leave(slot uint32, c *conn.Conn) {
	m.shards.eachName(slot, c, m.shards.removeName)
	m.removeAll(slot)
	delete(m.joins.pending, slot)
	delete(m.joins.tickets.tags, slot)
}

// Drained continues a connection whose output has been written.
func (m *Set) Drained(slot uint32, c *conn.Conn) {
	m.backlog.drained(slot)
	if len(m.joins.pending) > 0 && !m.tracker.Resuming(slot) {
		m.joins.update(slot, c)
	}
}

// Schedule has the next Step check whether a connection must read from the store.
func (m *Set) Schedule(slot uint32) { m.due.schedule(slot) }

// Tick does the periodic work.
func (m *Set) Tick() {
	m.backlog.retry()
	m.joins.tickets.tick()
}

// Reading reports whether a connection waits for a response of the store.
func (m *Set) Reading(slot uint32) bool { return m.table.reading(slot) }

// Unread reports whether the store may have messages that a connection lacks.
func (m *Set) Unread(slot uint32) bool { return m.table.unread(slot) }

// ReadsGroups reports whether a connection has a position in the stored messages of groups.
func (m *Set) ReadsGroups(slot uint32) bool { return m.table.box(slot, toGroups) != nil }
