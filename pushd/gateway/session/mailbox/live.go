package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Arrived takes a message that was stored just now, or only word of it if there was no
// memory.
func (m *Set) Arrived(it *reactor.Item) {
	seq := it.StoredSeq()
	c, slot := m.At(it.H), it.H.Slot()
	if c == nil || c.State != conn.StateOpen || c.Is(conn.FlagDead) || m.First == nil {
		m.Release(it.Msg)
		return
	}
	if c.Protocol().LiveOnly {
		m.offerLive(slot, c, it.Msg)
		return
	}
	if it.Msg == 0 {
		for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
			if b := &m.Boxes[i]; b.shard == store.ShardOf(seq) {
				b.Defer(seq)
			}
		}
		m.Look(slot)
		return
	}
	user := m.Messages.Origin(it.Msg).User
	b := m.box(slot, user)
	if b == nil { // who came when nothing was stored yet
		m.GoOn(slot, c)
		b = m.box(slot, user)
	}
	if b == nil || b.shard != store.ShardOf(seq) { // after a move, Relayout has the message read
		m.Release(it.Msg)
		return
	}
	m.take(slot, c, b, it.Msg, seq)
}

// ToMember takes a message to a group, of which a reference is left alone.
func (m *Set) ToMember(slot uint32, c *conn.Conn, msg slab.Ref, seq uint64) {
	b, liveOnly := m.box(slot, toGroups), c.Protocol().LiveOnly
	if b == nil && !liveOnly {
		m.GoOn(slot, c)
		b = m.box(slot, toGroups)
	}
	if liveOnly || b != nil && b.shard != store.ShardOf(seq) {
		if msg != 0 {
			m.Messages.Retain(msg, 1)
		}
		m.offerLive(slot, c, msg)
		return
	}
	switch {
	case b == nil && msg == 0:
		return
	case msg == 0:
		b.Defer(seq)
		m.Look(slot)
		return
	}
	m.Messages.Retain(msg, 1)
	if b == nil {
		m.out.Offer(slot, c, msg, 0)
		return
	}
	m.take(slot, c, b, msg, seq)
}

// offerLive takes over a reference to a message that no mailbox of the connection can read later.
func (m *Set) offerLive(slot uint32, c *conn.Conn, msg slab.Ref) {
	if msg == 0 {
		m.out.Event(slot, c, protocol.Gap{})
	} else {
		m.out.Offer(slot, c, msg, 0)
	}
}

// take offers a message that has just arrived, or has it be read later: after others, or
// when there is room.
func (m *Set) take(slot uint32, c *conn.Conn, b *mailbox, msg slab.Ref, seq uint64) {
	blocked := m.Awaits(m.Handle(slot)) || !m.Queues.Room(&c.Queue, int(m.Messages.Meta(msg).Len))
	switch b.Live(seq, blocked) {
	case cursor.Deliver:
		m.put(slot, c, b, msg, seq, false)
	case cursor.Fetch:
		m.Release(msg)
		m.Look(slot)
	default:
		m.Release(msg)
	}
}

// Release gives up a reference to a message, if there is one.
func (m *Set) Release(msg slab.Ref) {
	if msg != 0 {
		m.Queues.Bin().Release(msg)
	}
}
