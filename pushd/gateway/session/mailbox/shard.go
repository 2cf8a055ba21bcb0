package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A mailbox reads one shard of the store. A user's mailbox reads that user's shard. A position has one number
// for all groups, so the mailbox of the groups reads only the shard of the connection's user. Stored messages to
// groups of other shards are delivered as they arrive, without a position.

func (m *Set) shardOf(name string) store.Shard {
	if m.layout == nil {
		return 0
	}
	return m.layout.ShardOf(name)
}

// reader returns what the node has read of a shard.
func (m *Set) reader(shard store.Shard) store.Reader {
	if m.layout == nil {
		return m.Shared.Inbox
	}
	return m.layout.Reader(shard)
}

// shardFor returns the shard that a mailbox of a connection has to read.
func (m *Set) shardFor(slot uint32, tag uint64) store.Shard {
	if m.layout == nil || m.layout.Moves() == 0 {
		return 0
	}
	c := &m.Conns[slot]
	if tag != toGroups {
		return m.shardOf(m.nameOf(slot, c, tag))
	}
	names := m.Router.Users(m.Handle(slot), c.Users)
	if len(names) == 0 {
		names = append([]string{""}, m.GroupsOf(c)...)
	}
	return m.shardOf(names[len(names)-1]) // the first login
}

// boxOf returns the mailbox whose position a stored message moves, or nil.
func (m *Set) boxOf(slot uint32, at slab.Origin) *mailbox {
	if b := m.box(slot, at.User); b != nil && (at.User != toGroups || b.shard == store.ShardOf(at.Seq)) {
		return b
	}
	return nil
}

// Relayout applies the node's current layout. It does so in one turn, because a message from a name's new
// shard would otherwise find a mailbox that does not read that shard yet.
func (m *Set) Relayout() {
	old, tracked := m.layout, m.tracking
	m.layout = m.Shared.Layout()
	if m.Shared.Inbox.Keeps() {
		m.track()
	}
	for slot := uint32(1); old.Moves() != m.layout.Moves() && slot < m.Slots.High(); slot++ {
		c := &m.Conns[slot]
		if c.State == conn.StateFree {
			continue
		}
		moved, groupMoved := false, false
		m.eachName(slot, c, func(group bool, name string) {
			if old.ShardOf(name) == m.layout.ShardOf(name) {
				return
			}
			if moved, groupMoved = true, groupMoved || group; tracked {
				m.layout.Add(group, name)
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
	unread := groupMoved || m.First[slot] == 0 // some messages of the move's moment are not read again
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		b := &m.Boxes[i]
		to := m.shardFor(slot, b.user)
		if to == b.shard {
			continue
		}
		if b.user == toGroups && b.waiting > 0 { // the queued messages no longer count for it
			b.At, b.waiting = b.sent, 0
		}
		b.shard, b.held, b.earlier, b.Unread = to, false, false, true
		b.Invalidate()
	}
	if c.State != conn.StateOpen || c.Is(conn.FlagDead) {
		return
	}
	m.Touched(slot)
	if m.Look(slot); unread {
		m.out.Event(slot, c, protocol.Gap{After: m.PlaceOf(slot, c)})
	}
}

// translate continues in a mailbox's new shard, at the position that corresponds to its old one. The gap
// stands for the messages that retention had deleted from the old shard.
func (m *Set) translate(slot uint32, c *conn.Conn, b *mailbox, at uint64) {
	after := m.PlaceOf(slot, c)
	b.Resume(at)
	m.Look(slot)
	m.out.Event(slot, c, protocol.Gap{After: after, Pos: m.PlaceOf(slot, c)})
}
