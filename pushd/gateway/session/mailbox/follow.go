package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// AwaitsFollows reports whether a connection has yet to join the groups that its users follow.
func (m *Set) AwaitsFollows(slot uint32) bool {
	b := m.box(slot, toGroups)
	return b != nil && b.unbound
}

// RestartGroups reads a connection's stored group messages from its user's acknowledgement.
func (m *Set) RestartGroups(slot uint32) {
	if b := m.box(slot, toGroups); b != nil {
		b.Restart(b.Came)
		*b = mailbox{Cursor: b.Cursor, user: toGroups, shard: b.shard, next: b.next}
		m.Look(slot)
	}
}

// Follows are the groups that a user follows.
func (m *Set) Follows(user string) []string {
	if m.First == nil {
		return nil
	}
	return m.Shared.Inbox.Follows(user)
}

// followers are the users of a connection who follow groups.
func (m *Set) followers(slot uint32, c *conn.Conn) (users []string) {
	for _, user := range m.Router.Users(m.Handle(slot), c.Users) {
		if len(m.Follows(user)) > 0 {
			users = append(users, user)
		}
	}
	return users
}

// ackGroups notes that the users of a connection have had what is stored for their
// groups. Of others than followers nobody asks.
func (m *Set) ackGroups(slot uint32, c *conn.Conn, seq uint64) {
	for _, user := range m.followers(slot, c) {
		m.Shared.Inbox.Ack(store.GroupsOf(user), seq)
	}
}
