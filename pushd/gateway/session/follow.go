package session

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// follow joins the groups that a user follows, and goes on where it has acknowledged
// them. It is false if the connection is in groups already and has joined others: what
// was stored for these is not read.
func (m *membership) follow(slot uint32, c *Conn, groups []string) (whole bool) {
	was, first := c.groups, c.groups == 0
	b := m.mail.box(slot, toGroups)
	waits := b != nil && b.unbound // nothing was read yet, and the client's position stands
	for _, g := range groups {
		_ = m.bind(slot, c, g, router.ByBackEnd) // one that is in too many groups stays as it is
	}
	if c.groups == was || waits {
		return true
	}
	if b := m.mail.box(slot, toGroups); b != nil && first {
		b.Restart(b.Came)
		*b = mailbox{Cursor: b.Cursor, user: toGroups, next: b.next}
		m.mail.look(slot)
	}
	return first
}

// follows are the groups that a user follows.
func (m *mail) follows(user string) []string {
	if m.first == nil {
		return nil
	}
	return m.Shared.Inbox.Follows(user)
}

// followers are the users of a connection who follow groups.
func (m *mail) followers(slot uint32, c *Conn) (users []string) {
	for _, user := range m.Router.Users(m.handle(slot), c.users) {
		if len(m.follows(user)) > 0 {
			users = append(users, user)
		}
	}
	return users
}

// ackGroups notes that the users of a connection have had what is stored for their
// groups. Of others than followers nobody asks.
func (m *mail) ackGroups(slot uint32, c *Conn, seq uint64) {
	for _, user := range m.followers(slot, c) {
		m.Shared.Inbox.Ack(store.GroupsOf(user), seq)
	}
}

// Follow has a connection join and leave groups since its user follows them, or does no
// more. A connection that may have missed messages to the new groups gets a gap.
// Call it on the loop.
func (t *Table) Follow(h push.Handle, change store.FollowChange) {
	c, slot := t.at(h), h.Slot()
	if c == nil || c.state != StateOpen {
		return
	}
	for _, g := range change.Out {
		_ = t.members.unbind(slot, c, g) // it may have left by itself
	}
	was := c.groups
	if whole := t.members.follow(slot, c, change.In); change.Late && !whole || change.AfterLogin && c.groups != was {
		t.out.event(slot, c, protocol.Gap{After: t.mail.placeOf(slot, c)})
	}
}
