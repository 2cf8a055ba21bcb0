package mailbox

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// OwnPosition returns the position that a client has sent, or "" if it is another user's.
func OwnPosition(last, user string) string {
	if p, _ := wire.ParsePos(last); p.Foreign(wire.OwnerOf(store.Hash([]byte(user)))) {
		return ""
	}
	return last
}

// Resume continues after the position that a client has sent, if any. It works before the node
// has reached the store: the mailboxes keep the position until then. It is false if stored
// messages for the client's groups may be missing.
func (m *Set) Resume(slot uint32, c *conn.Conn, user, last string, groups, ack bool) bool {
	p, _ := wire.ParsePos(last)
	b := m.sole(slot, c)
	if b == nil && m.First != nil && p.Stored|p.Groups|p.Came != 0 { // the position proves that there is a store
		b = m.add(slot, store.Hash([]byte(user)))
		m.AwaitFollows(slot, user)
	}
	if b == nil {
		return true // nothing is stored
	}
	if groups && m.box(slot, toGroups) == nil {
		m.add(slot, toGroups)
	}
	if p.Came == store.CameFirst {
		p.Came = store.CameOnce
	}
	for i := m.First[slot]; i != 0 && p.Came > 0; i = m.Boxes[i].next {
		m.Boxes[i].Came = p.Came
	}
	m.Look(slot)
	earlier := p.Epoch != m.Epoch && m.Shared.Inbox.Alone()
	m.resumeAt(slot, c, b, user, p.Stored, earlier, ack)
	g := m.box(slot, toGroups)
	switch {
	case g == nil:
		return !groups && c.Groups == 0
	case p.Groups > 0:
		m.resumeAt(slot, c, g, user, p.Groups, earlier, ack)
		return true
	case len(m.followers(slot, c)) > 0 || p.Came > store.CameFirst:
		return true // read from the user's acknowledgement, or from where the client first connected
	}
	if last := m.reader(g.shard).Last(); last != 0 && !g.unbound && !g.Known {
		g.startLive(last)
	}
	return !groups
}

// resumeAt starts a mailbox at a part of the client's position; 0 is none. With ack, the position
// also acknowledges the messages before it.
func (m *Set) resumeAt(slot uint32, c *conn.Conn, b *mailbox, user string, seq uint64, earlier, ack bool) {
	if seq == 0 {
		return
	}
	b.resume(seq)
	b.unacked, b.earlier = ack, earlier && seq > m.Shared.Inbox.Began()
	if ack && !b.earlier && seq <= m.reader(b.shard).Last() && m.Shared.Inbox.FollowsKnown(user) {
		m.acknowledge(slot, c, b)
	}
}

// checkEarlier reports whether reading can start at a position from an earlier run of the node.
// Such a position cannot lie past the end that the store had when this run began, unless the
// store was restored from a copy in between.
func (m *Set) checkEarlier(slot uint32, c *conn.Conn, b *mailbox) bool {
	switch began := m.Shared.Inbox.Began(); {
	case began == 0:
		m.refused(slot, b, m.Loop.TickEvery())
	case b.At > began:
		m.Rewind(slot, c, b.shard, began, began+1)
	default:
		b.earlier = false
		return true
	}
	return false
}

// acknowledge records that the user has all messages up to where the mailbox started.
func (m *Set) acknowledge(slot uint32, c *conn.Conn, b *mailbox) {
	if b.unacked = false; b.user == toGroups {
		m.ackGroups(slot, c, b.At)
	} else {
		m.ackUser(slot, c, b, b.At)
	}
}

// AwaitFollows holds back a connection's stored group messages until the node knows which
// groups a user follows.
func (m *Set) AwaitFollows(slot uint32, user string) {
	if m.First == nil || m.First[slot] == 0 || m.Shared.Inbox.FollowsKnown(user) {
		return
	}
	b := m.box(slot, toGroups)
	if b == nil {
		b = m.add(slot, toGroups)
	}
	if b != nil {
		b.unbound, b.Unread = true, true
		b.Invalidate()
		m.Look(slot)
	}
}

// prepareGroups settles the groups and the start of a read. If the start is not known, it is
// the acknowledgement of follower. ok is false if there is nothing to read yet.
func (m *Set) prepareGroups(slot uint32, c *conn.Conn, b *mailbox) (follower string, ok bool) {
	if !b.unbound && b.Known {
		return "", true
	}
	// The empty name stands in on a connection without users, which must also wait for the store.
	elsewhere := func(user string) bool { return m.shardOf(user) != b.shard }
	users := append(slices.DeleteFunc(m.Router.Users(m.Handle(slot), c.Users), elsewhere), "")
	if slices.ContainsFunc(users, func(user string) bool { return !m.reader(b.shard).FollowsKnown(user) }) {
		m.refused(slot, b, m.Loop.TickEvery())
		return "", false
	}
	m.Touched(slot)
	if b.unbound {
		for _, user := range m.followers(slot, c) {
			m.members.Follow(slot, c, m.Follows(user))
		}
		b.unbound = false
	}
	if c.Groups == 0 {
		m.remove(slot, toGroups)
		return "", false
	}
	if b.Known {
		return "", true
	}
	if followers := slices.DeleteFunc(m.followers(slot, c), elsewhere); len(followers) > 0 {
		return followers[0], true
	}
	from := b.Came
	if from <= store.CameFirst {
		from = m.reader(b.shard).Began()
	}
	if b.At != 0 {
		from = min(from, b.At)
	}
	b.resume(from)
	return "", true
}

// Rewind moves a shard's mailboxes that have reached lost back to a position, and sends a gap.
func (m *Set) Rewind(slot uint32, c *conn.Conn, shard store.Shard, to, lost uint64) {
	after, moved := m.PlaceOf(slot, c), false
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		if b := &m.Boxes[i]; b.shard == shard && b.Rewind(to, lost) {
			*b = mailbox{Cursor: b.Cursor, user: b.user, shard: shard, next: b.next, pos: b.pos, waiting: b.waiting, held: b.held, unbound: b.unbound}
			moved = true
		}
	}
	if !moved {
		return
	}
	m.Touched(slot)
	m.Look(slot)
	pos := m.PlaceOf(slot, c)
	m.out.Event(slot, c, protocol.Gap{After: after, Pos: pos})
}
