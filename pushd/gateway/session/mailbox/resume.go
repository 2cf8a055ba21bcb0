package mailbox

import (
	"cmp"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Resume continues after the position that a client has sent, if any. It works before the node
// has reached the store: the mailboxes keep the position until then. It is false if stored
// messages for the client's groups may be missing.
func (m *Set) Resume(slot uint32, c *conn.Conn, user, last string, groups, ack bool) bool {
	p, _ := wire.ParsePos(last)
	b := m.table.sole(slot, c)
	if b == nil && m.table.exists() && coversStore(p) { // the position proves that there is a store
		b = m.add(slot, store.Hash([]byte(user)))
		m.follows.await(slot, user)
	}
	if b == nil {
		return true // nothing is stored
	}
	if groups && m.table.box(slot, toGroups) == nil {
		m.add(slot, toGroups)
	}
	if p.Came == store.CameFirst {
		p.Came = store.CameOnce
	}
	for each := range m.table.of(slot) {
		each.Came = cmp.Or(p.Came, each.Came)
	}
	m.due.schedule(slot)
	earlier := !wire.IsFrom(p.Epoch, m.node.Epoch) && m.store.Inbox.Alone()
	m.resumeAt(slot, b, user, p.Stored, earlier, ack)
	g, follows := m.table.box(slot, toGroups), len(m.follows.followers(slot)) > 0
	switch {
	case g == nil:
		return !groups && c.Groups == 0
	case p.Groups > 0:
		m.resumeAt(slot, g, user, p.Groups, earlier, ack)
		return true
	case (follows || len(m.node.Router.Revocations.Groups(user)) > 0) && p.Stored > 0 && p.Came == 0:
		// The client was in no group, so the follows and additions began after its position.
		m.resumeAt(slot, g, user, p.Stored, earlier, false)
		return true
	case follows || p.Came > store.CameFirst:
		if g.Known { // an addition by a back end has joined a group during the login
			g.restart()
		}
		return true // read from the user's acknowledgement, or from where the client first connected
	}
	if last := m.shards.reader(g.shard).Last(); last != 0 && !g.unbound && !g.Known {
		g.startLive(last)
	}
	return !groups
}

// resumeAt starts a mailbox at a part of the client's position; 0 is none. With ack, the position
// also acknowledges the messages before it.
func (m *Set) resumeAt(slot uint32, b *mailbox, user string, seq uint64, earlier, ack bool) {
	if seq == 0 {
		return
	}
	b.resume(seq)
	b.unacked = ack
	b.earlier = earlier && seq > m.store.Inbox.Began()
	if ack && !b.earlier && seq <= m.shards.reader(b.shard).Last() && m.store.Inbox.FollowsKnown(user) {
		m.acks.acknowledge(slot, b)
	}
}
