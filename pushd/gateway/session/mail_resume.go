package session

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// ownPosition returns the position that a client has sent, or "" if it is another user's.
func ownPosition(last, user string) string {
	if p, _ := wire.ParsePos(last); p.Foreign(wire.OwnerOf(store.Hash([]byte(user)))) {
		return ""
	}
	return last
}

// resume continues after the position that a client has sent, if any. It works before the node
// has reached the store: the mailboxes keep the position until then. It is false if stored
// messages for the client's groups may be missing.
func (m *mail) resume(slot uint32, c *Conn, user, last string, groups, ack bool) bool {
	p, _ := wire.ParsePos(last)
	b := m.sole(slot, c)
	if b == nil && m.first != nil && p.Stored|p.Groups|p.Came != 0 { // the position proves that there is a store
		b = m.add(slot, store.Hash([]byte(user)))
		m.awaitFollows(slot, user)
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
	for i := m.first[slot]; i != 0 && p.Came > 0; i = m.boxes[i].next {
		m.boxes[i].Came = p.Came
	}
	m.look(slot)
	earlier := p.Epoch != m.Epoch && m.Shared.Inbox.Alone()
	m.resumeAt(slot, c, b, user, p.Stored, earlier, ack)
	g := m.box(slot, toGroups)
	switch {
	case g == nil:
		return !groups && c.groups == 0
	case p.Groups > 0:
		m.resumeAt(slot, c, g, user, p.Groups, earlier, ack)
		return true
	case len(m.followers(slot, c)) > 0 || p.Came > store.CameFirst:
		return true // read from the user's acknowledgement, or from where the client first connected
	}
	if last := m.Shared.Inbox.Last(); last != 0 && !g.unbound && !g.Known {
		g.startLive(last)
	}
	return !groups
}

// resumeAt starts a mailbox at a part of the client's position; 0 is none. With ack, the position
// also acknowledges the messages before it.
func (m *mail) resumeAt(slot uint32, c *Conn, b *mailbox, user string, seq uint64, earlier, ack bool) {
	if seq == 0 {
		return
	}
	b.resume(seq)
	b.unacked, b.earlier = ack, earlier && seq > m.Shared.Inbox.Began()
	if ack && !b.earlier && seq <= m.Shared.Inbox.Last() && m.Shared.Inbox.FollowsKnown(user) {
		m.acknowledge(slot, c, b)
	}
}

// checkEarlier reports whether reading can start at a position from an earlier run of the node.
// Such a position cannot lie past the end that the store had when this run began, unless the
// store was restored from a copy in between.
func (m *mail) checkEarlier(slot uint32, c *Conn, b *mailbox) bool {
	switch began := m.Shared.Inbox.Began(); {
	case began == 0:
		m.refused(slot, b, m.Loop.TickEvery())
	case b.At > began:
		m.rewind(slot, c, began, began+1)
	default:
		b.earlier = false
		return true
	}
	return false
}

// acknowledge records that the user has all messages up to where the mailbox started.
func (m *mail) acknowledge(slot uint32, c *Conn, b *mailbox) {
	if b.unacked = false; b.user == toGroups {
		m.ackGroups(slot, c, b.At)
	} else {
		m.ackUser(slot, c, b, b.At)
	}
}

// awaitFollows holds back a connection's stored group messages until the node knows which
// groups a user follows.
func (m *mail) awaitFollows(slot uint32, user string) {
	if m.first == nil || m.first[slot] == 0 || m.Shared.Inbox.FollowsKnown(user) {
		return
	}
	b := m.box(slot, toGroups)
	if b == nil {
		b = m.add(slot, toGroups)
	}
	if b != nil {
		b.unbound, b.Unread = true, true
		b.Invalidate()
		m.look(slot)
	}
}

// prepareGroups settles the groups and the start of a read. If the start is not known, it is
// the acknowledgement of follower. ok is false if there is nothing to read yet.
func (m *mail) prepareGroups(slot uint32, c *Conn, b *mailbox) (follower string, ok bool) {
	if !b.unbound && b.Known {
		return "", true
	}
	// The empty name stands in on a connection without users, which must also wait for the store.
	if slices.ContainsFunc(append(m.Router.Users(m.handle(slot), c.users), ""), func(user string) bool { return !m.Shared.Inbox.FollowsKnown(user) }) {
		m.refused(slot, b, m.Loop.TickEvery())
		return "", false
	}
	m.touched(slot)
	if b.unbound {
		for _, user := range m.followers(slot, c) {
			m.members.follow(slot, c, m.follows(user))
		}
		b.unbound = false
	}
	if c.groups == 0 {
		m.remove(slot, toGroups)
		return "", false
	}
	if b.Known {
		return "", true
	}
	if followers := m.followers(slot, c); len(followers) > 0 {
		return followers[0], true
	}
	from := b.Came
	if from <= store.CameFirst {
		from = m.Shared.Inbox.Began()
	}
	if b.At != 0 {
		from = min(from, b.At)
	}
	b.resume(from)
	return "", true
}

// RewindMail moves the connections that have passed a position back to it, because the store
// has lost the messages after it. Only its loop may call it.
func (t *Table) RewindMail(to uint64) {
	t.eachOpen(1, func(slot uint32, c *Conn) { t.mail.rewind(slot, c, to, to+1) })
}

// rewind moves the mailboxes that have reached lost back to a position, and sends a gap.
func (m *mail) rewind(slot uint32, c *Conn, to, lost uint64) {
	after, moved := m.placeOf(slot, c), false
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		if b := &m.boxes[i]; b.Rewind(to, lost) {
			*b = mailbox{Cursor: b.Cursor, user: b.user, next: b.next, pos: b.pos, waiting: b.waiting, held: b.held, unbound: b.unbound}
			moved = true
		}
	}
	if !moved {
		return
	}
	m.touched(slot)
	m.look(slot)
	pos := m.placeOf(slot, c)
	m.out.event(slot, c, protocol.Gap{After: after, Pos: pos})
}
