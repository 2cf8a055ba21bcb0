package mailbox

import (
	"slices"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// appendState appends the memory of a connection's mailboxes, so that a pre-copy notices any change to them.
func (t *boxTable) appendState(dst []byte, slot uint32) []byte {
	for i := t.first[slot]; i != 0; i = t.boxes[i].next {
		dst = append(dst, unsafe.Slice((*byte)(unsafe.Pointer(&t.boxes[i])), unsafe.Sizeof(mailbox{}))...)
	}
	return dst
}

// HandOver appends the mailboxes of a connection for the successor of an upgrade.
func (m *Set) HandOver(slot uint32, to []handover.Mail) []handover.Mail {
	t := &m.table
	if t.first == nil {
		return to
	}
	for i := t.first[slot]; i != 0; i = t.boxes[i].next {
		b := &t.boxes[i]
		one := handover.Mail{User: b.user, At: b.At, Sent: b.sent, Pos: b.pos, Known: b.Known, Unread: b.Behind(), Came: b.Came, Unbound: b.unbound, Acked: b.acked}
		if b.user == toGroups {
			one.Since = m.joins.handOver(slot, b)
		}
		for k := range b.marked {
			one.Marks = append(one.Marks, handover.Mark{Seq: b.seqs[k], At: b.marks[k]})
		}
		to = append(to, one)
	}
	return to
}

// TakeOver restores the mailboxes of a connection. Its queue must have been restored.
func (m *Set) TakeOver(slot uint32, c *conn.Conn, from []handover.Mail) {
	m.removeAll(slot)
	if !m.table.exists() {
		return
	}
	for _, one := range slices.Backward(from) {
		b := m.allocate(slot, one.User) // Serve calls track, when the table is complete
		if b == nil {
			return
		}
		b.At = one.At
		b.sent = one.Sent
		b.pos = one.Pos
		b.Known = one.Known
		b.Unread = one.Unread
		b.Came = one.Came
		b.unbound = one.Unbound
		b.acked = one.Acked
		b.Unread = b.Unread || store.ShardOf(b.At) != b.shard // the connection's first user has logged out
		b.since = one.Since                                   // 0 from release 0.9.0, which has the starts in the store
		for _, k := range one.Marks[:min(len(one.Marks), len(b.marks))] {
			b.marks[b.marked] = k.At
			b.seqs[b.marked] = k.Seq
			b.marked++
		}
	}
	for n := m.queues.Head(&c.Queue); n != nil; n = m.queues.After(n) {
		if at := m.node.Messages.Origin(n.Msg); at.Seq != 0 {
			if b := m.table.boxOf(slot, at); b != nil {
				b.waiting++
			}
		}
	}
}

// eachOpen calls f for the open connections from a slot on, spread over several loop iterations.
func (m *Set) eachOpen(slot uint32, f func(uint32, *conn.Conn)) {
	if !m.table.exists() {
		return
	}
	for end := slot + connsPerStep; slot < min(end, m.conns.High()); slot++ {
		if c := m.conns.Conn(slot); c.Receiving() {
			f(slot, c)
		}
	}
	if slot < m.conns.High() {
		m.loop.Call(func() { m.eachOpen(slot, f) })
	}
}

// StoreOpened starts to deliver stored messages to the connections that are older than the node's access to the store.
func (m *Set) StoreOpened() { m.eachOpen(1, m.Serve) }

// Serve starts to deliver to a connection that was taken over, or is older than the node's access to the store. Its
// missing mailboxes start where the node began to read the store.
func (m *Set) Serve(slot uint32, c *conn.Conn) {
	if !m.table.exists() || c.State() != conn.StateOpen {
		return
	}
	if c.Protocol().LiveOnly {
		if m.store.Inbox.Keeps() {
			m.shards.track()
		}
		return
	}
	if m.table.has(slot) {
		m.shards.track()
	}
	m.due.schedule(slot)
	if m.store.Inbox.Keeps() {
		m.addMissing(slot, c)
	}
	if m.joins.inherit(slot, c); m.joins.pending[slot] != nil {
		m.conns.MarkDirty(slot)
	}
}

func (m *Set) addMissing(slot uint32, c *conn.Conn) {
	start := func(tag uint64) *mailbox {
		if m.table.box(slot, tag) != nil {
			return nil
		}
		b := m.add(slot, tag)
		if b != nil {
			b.Came = store.CameFirst
			b.pos = m.tracker.Number(slot)
			b.unbound = tag == toGroups
			if b.since = store.CameFirst; b.unbound {
				m.joins.of(slot).stale = true
			}
		}
		return b
	}
	added := false
	for _, user := range m.conns.Users(slot) {
		added = start(store.Hash([]byte(user))) != nil || added
	}
	if added || c.Groups != 0 {
		start(toGroups)
	}
}
