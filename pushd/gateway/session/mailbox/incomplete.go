package mailbox

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A login is incomplete if the node cannot learn from the store which groups the user follows. The hello says so. The
// connection joins these groups later, reads their stored messages, and gets a gap for their ordinary messages. If the
// client disconnects before that, it gets the gap when it resumes, because its positions do not cover these groups.

// Incomplete reports whether a connection may lack groups that its users follow.
func (m *Set) Incomplete(slot uint32, c *conn.Conn) bool {
	if !m.table.exists() || c.Users == 0 {
		return false
	}
	return m.follows.awaited(slot) || !m.table.has(slot) && m.store.Exists()
}

// await holds back a connection's stored group messages until the node knows which groups a user follows.
func (f *follows) await(slot uint32, user string) {
	m := f.set
	if !m.table.exists() || !m.table.has(slot) || f.store.Inbox.FollowsKnown(user) {
		return
	}
	b := m.table.box(slot, toGroups)
	if b == nil {
		b = m.add(slot, toGroups)
	}
	if b != nil {
		b.unbound = true
		b.Unread = true
		b.Invalidate()
		m.due.schedule(slot)
	}
}

// awaited reports whether a connection has yet to join the groups that its users follow.
func (f *follows) awaited(slot uint32) bool {
	b := f.set.table.box(slot, toGroups)
	return b != nil && b.unbound
}

// coversStore is false for a position whose node had not found the store, and so had joined no followed groups.
func coversStore(p wire.Pos) bool {
	return p.Stored|p.Groups|p.Came != 0
}

// complete ends the wait that await has begun.
func (f *follows) complete(slot uint32, c *conn.Conn) {
	for _, user := range f.followers(slot) {
		f.set.Followed(slot, c, store.FollowChange{User: user, In: f.set.FollowedGroups(user)})
	}
}

// mayHaveMessages is false if the groups have had no ordinary message. Only a node without peers sees all messages.
func (f *follows) mayHaveMessages(groups []string) bool {
	alone := !f.set.tracker.HasPeers || f.store.Inbox.Alone()
	return len(groups) > 0 && (!alone || slices.ContainsFunc(groups, f.node.Router.Logs.MayHaveHadMessage))
}
