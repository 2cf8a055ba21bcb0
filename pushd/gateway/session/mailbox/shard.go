package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A mailbox reads one shard of the store. A user's mailbox reads that user's shard. A position has one number
// for all groups, so the mailbox of the groups reads only the shard of the connection's user. Stored messages to
// groups of other shards are delivered as they arrive, without a position.

// shards knows the shard of each name, and reports the loop's names to the shards.
type shards struct {
	conns    *conn.Records
	store    *conn.Store
	groupsOf func(*conn.Conn) []string

	layout   store.Layout // nil without conn.Store.Layout; see Relayout
	tracking bool         // the loop reports its names to layout
}

func (s *shards) shardOf(name string) store.Shard {
	if s.layout == nil {
		return 0
	}
	return s.layout.ShardOf(name)
}

// reader returns what the node has read of a shard.
func (s *shards) reader(shard store.Shard) store.Reader {
	if s.layout == nil {
		return s.store.Inbox
	}
	return s.layout.Reader(shard)
}

// shardFor returns the shard that a mailbox of a connection has to read.
func (s *shards) shardFor(slot uint32, tag uint64) store.Shard {
	if s.layout == nil || s.layout.Moves() == 0 {
		return 0
	}
	c := s.conns.Conn(slot)
	if tag != toGroups {
		return s.shardOf(nameOf(s.conns, slot, tag))
	}
	names := s.conns.Users(slot)
	if len(names) == 0 {
		names = append([]string{""}, s.groupsOf(c)...)
	}
	return s.shardOf(names[len(names)-1]) // the first login
}

// Relayout applies the node's current layout. It does so in one turn, because a message from a name's new
// shard would otherwise find a mailbox that does not read that shard yet.
func (m *Set) Relayout() {
	old := m.shards.layout
	tracked := m.shards.tracking
	m.shards.layout = m.store.Layout()
	if m.store.Inbox.Keeps() {
		m.shards.track()
	}
	for slot := uint32(1); old.Moves() != m.shards.layout.Moves() && slot < m.conns.High(); slot++ {
		c := m.conns.Conn(slot)
		if c.State() == conn.StateFree {
			continue
		}
		moved := false
		groupMoved := false
		m.shards.eachName(slot, c, func(group bool, name string) {
			if old.ShardOf(name) == m.shards.layout.ShardOf(name) {
				return
			}
			moved = true
			groupMoved = groupMoved || group
			if tracked {
				m.shards.layout.Add(group, name)
				old.Remove(group, name)
			}
		})
		if moved {
			m.moveBoxes(slot, c, groupMoved)
		}
	}
}

// moveBoxes has the mailboxes of a connection read their new shards, which translate their positions.
func (m *Set) moveBoxes(slot uint32, c *conn.Conn, groupMoved bool) {
	unread := groupMoved || !m.table.has(slot) // some messages of the move's moment are not read again
	for b := range m.table.of(slot) {
		to := m.shards.shardFor(slot, b.user)
		if to == b.shard {
			continue
		}
		if b.user == toGroups && b.waiting > 0 { // the queued messages no longer count for it
			b.At = b.sent
			b.waiting = 0
		}
		b.shard = to
		b.held = false
		b.earlier = false
		b.Unread = true
		b.Widen(0)
	}
	if !c.Receiving() {
		return
	}
	m.due.schedule(slot)
	if unread {
		m.tracker.Incomplete(slot, c)
	}
}
