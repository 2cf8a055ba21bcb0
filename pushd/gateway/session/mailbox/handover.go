package mailbox

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// HandOver appends the mailboxes of a connection for the successor of an upgrade.
func (m *Set) HandOver(slot uint32, to []handover.Mail) []handover.Mail {
	if m.First == nil {
		return to
	}
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		b := &m.Boxes[i]
		one := handover.Mail{User: b.user, At: b.At, Sent: b.sent, Pos: b.pos, Known: b.Known, Unread: b.Behind(), Came: b.Came, Unbound: b.unbound}
		for k := range b.marked {
			one.Marks = append(one.Marks, handover.Mark{Seq: b.seqs[k], At: b.marks[k]})
		}
		to = append(to, one)
	}
	return to
}

// TakeOver has the mailboxes of a connection be what a predecessor has told, once it has
// its queue.
func (m *Set) TakeOver(slot uint32, c *conn.Conn, from []handover.Mail) {
	if m.Leave(slot); m.First == nil {
		return
	}
	for _, one := range slices.Backward(from) {
		b := m.allocate(slot, one.User) // goOn calls track, when the table is complete
		if b == nil {
			return
		}
		b.At, b.sent, b.pos, b.Known, b.Unread, b.Came = one.At, one.Sent, one.Pos, one.Known, one.Unread, one.Came
		b.unbound = one.Unbound
		b.Unread = b.Unread || store.ShardOf(b.At) != b.shard // the connection's first user has logged out
		for _, k := range one.Marks[:min(len(one.Marks), len(b.marks))] {
			b.marks[b.marked], b.seqs[b.marked] = k.At, k.Seq
			b.marked++
		}
	}
	for n := m.Queues.Head(&c.Queue); n != nil; n = m.Queues.After(n) {
		if at := m.Messages.Origin(n.Msg); at.Seq != 0 {
			if b := m.boxOf(slot, at); b != nil {
				b.waiting++
			}
		}
	}
}

// EachOpen calls f for the open connections from a slot on, a slice per turn of the loop.
func (m *Set) EachOpen(slot uint32, f func(uint32, *conn.Conn)) {
	if m.First == nil {
		return
	}
	for end := slot + mailSlice; slot < min(end, m.Slots.High()); slot++ {
		if c := &m.Conns[slot]; c.State == conn.StateOpen && !c.Is(conn.FlagDead) {
			f(slot, c)
		}
	}
	if slot < m.Slots.High() {
		m.Loop.Call(func() { m.EachOpen(slot, f) })
	}
}

// GoOn serves a connection that was taken over, or came before there was an inbox. The
// mailboxes that it lacks start where the node began to read the store.
func (m *Set) GoOn(slot uint32, c *conn.Conn) {
	if m.First == nil || c.State != conn.StateOpen {
		return
	}
	if c.Protocol().LiveOnly {
		if m.Shared.Inbox.Keeps() {
			m.track()
		}
		return
	}
	if m.First[slot] != 0 {
		m.track()
	}
	m.Look(slot)
	if !m.Shared.Inbox.Keeps() {
		return
	}
	start := func(tag uint64) *mailbox {
		if m.box(slot, tag) != nil {
			return nil
		}
		b := m.add(slot, tag)
		if b != nil {
			b.Came, b.pos, b.unbound = store.CameFirst, c.Pos, tag == toGroups
			m.Changed(slot)
		}
		return b
	}
	added := false
	for _, user := range m.Router.Users(m.Handle(slot), c.Users) {
		added = start(store.Hash([]byte(user))) != nil || added
	}
	if added || c.Groups != 0 {
		start(toGroups)
	}
}
