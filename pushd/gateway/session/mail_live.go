package session

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// arrived takes a message that was stored just now, or only word of it if there was no
// memory.
func (m *mail) arrived(it *reactor.Item) {
	seq := it.StoredSeq()
	c, slot := m.at(it.H), it.H.Slot()
	if c == nil || c.state != StateOpen || c.is(flagDead) || m.first == nil {
		m.release(it.Msg)
		return
	}
	if it.Msg == 0 {
		for i := m.first[slot]; i != 0; i = m.boxes[i].next {
			m.boxes[i].Defer(seq)
		}
		m.look(slot)
		return
	}
	user := m.Messages.Origin(it.Msg).User
	b := m.box(slot, user)
	if b == nil { // who came when nothing was stored yet
		m.goOn(slot, c)
		b = m.box(slot, user)
	}
	if b == nil {
		m.release(it.Msg)
		return
	}
	m.take(slot, c, b, it.Msg, seq)
}

// toMember takes a message to a group, of which a reference is left alone.
func (m *mail) toMember(slot uint32, c *Conn, msg slab.Ref, seq uint64) {
	b := m.box(slot, toGroups)
	if b == nil {
		m.goOn(slot, c)
		b = m.box(slot, toGroups)
	}
	switch {
	case b == nil && msg == 0:
		return
	case msg == 0:
		b.Defer(seq)
		m.look(slot)
		return
	}
	m.Messages.Retain(msg, 1)
	if b == nil {
		m.out.offer(slot, c, msg, 0)
		return
	}
	m.take(slot, c, b, msg, seq)
}

// take offers a message that has just arrived, or has it be read later: after others, or
// when there is room.
func (m *mail) take(slot uint32, c *Conn, b *mailbox, msg slab.Ref, seq uint64) {
	blocked := m.awaits(m.handle(slot)) || !m.queues.Room(&c.queue, int(m.Messages.Meta(msg).Len))
	switch b.Live(seq, blocked) {
	case cursor.Deliver:
		m.put(slot, c, b, msg, seq, false)
	case cursor.Fetch:
		m.release(msg)
		m.look(slot)
	default:
		m.release(msg)
	}
}

func (m *mail) release(msg slab.Ref) {
	if msg != 0 {
		m.queues.Bin().Release(msg)
	}
}
