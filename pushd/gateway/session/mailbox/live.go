package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Arrived delivers a user's message that was just stored. The item has no message if the node lacked the memory.
func (m *Set) Arrived(it *reactor.Item) {
	seq := it.StoredSeq()
	c := m.conns.At(it.H)
	slot := it.H.Slot()
	if c == nil || !c.Receiving() || !m.table.exists() {
		m.release(it.Msg)
		return
	}
	if c.Protocol().LiveOnly {
		m.tracker.Offer(slot, c, it.Msg)
		return
	}
	if it.Msg == 0 {
		for b := range m.table.of(slot) {
			if b.shard == store.ShardOf(seq) {
				b.Defer(seq)
			}
		}
		m.due.schedule(slot)
		return
	}
	user := m.node.Messages.Origin(it.Msg).User
	b := m.table.box(slot, user)
	if b == nil { // the client connected before there was a store
		m.Serve(slot, c)
		b = m.table.box(slot, user)
	}
	if b == nil || b.shard != store.ShardOf(seq) { // after a move, Relayout has the message read
		m.release(it.Msg)
		return
	}
	m.take(slot, c, b, it.Msg, seq, it.AfterHole())
}

// ToMember is Arrived for one member of a group. The caller keeps its reference.
func (m *Set) ToMember(slot uint32, c *conn.Conn, msg slab.Ref, seq uint64, afterHole bool) {
	b := m.table.box(slot, toGroups)
	liveOnly := c.Protocol().LiveOnly
	if b == nil && !liveOnly {
		m.Serve(slot, c)
		b = m.table.box(slot, toGroups)
	}
	if liveOnly || b != nil && b.shard != store.ShardOf(seq) {
		if msg != 0 {
			m.node.Messages.Retain(msg, 1)
		}
		m.tracker.Offer(slot, c, msg)
		return
	}
	switch {
	case b == nil && msg == 0:
		return
	case msg == 0:
		b.Defer(seq)
		m.due.schedule(slot)
		return
	}
	m.node.Messages.Retain(msg, 1)
	if b == nil {
		m.out.Offer(slot, c, msg, 0)
		return
	}
	m.take(slot, c, b, msg, seq, afterHole)
}

// LiveAfter returns a position after which a connection gets all stored messages of its groups in that position's shard.
// It is 0 if there is none.
func (m *Set) LiveAfter(slot uint32) uint64 {
	b := m.table.box(slot, toGroups)
	if b == nil || m.shards.reader(b.shard).Last() == 0 {
		return 0
	}
	return max(b.At, m.shards.reader(b.shard).Last())
}

// take queues a new message. If the mailbox is behind or may have missed a message, or if the queue is full, the
// message is read from the store later.
func (m *Set) take(slot uint32, c *conn.Conn, b *mailbox, msg slab.Ref, seq uint64, afterHole bool) {
	blocked := afterHole || m.tracker.Resuming(slot) || !m.queues.Room(&c.Queue, int(m.node.Messages.Meta(msg).Len))
	switch b.Live(seq, blocked) {
	case cursor.Deliver:
		m.backlog.put(slot, c, b, msg, seq, false)
	case cursor.Fetch:
		m.release(msg)
		m.due.schedule(slot)
	default:
		m.release(msg)
	}
}

// release gives up a reference to a message, if there is one.
func (m *Set) release(msg slab.Ref) {
	if msg != 0 {
		m.queues.Bin().Release(msg)
	}
}
