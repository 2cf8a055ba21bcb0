package session

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/store"
)

func (m *mail) handOver(slot uint32, to []handover.Mail) []handover.Mail {
	if m.first == nil {
		return to
	}
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		b := &m.boxes[i]
		one := handover.Mail{User: b.user, At: b.At, Sent: b.sent, Pos: b.pos, Known: b.Known, Unread: b.Behind(), Came: b.Came, Unbound: b.unbound}
		for k := range b.marked {
			one.Marks = append(one.Marks, handover.Mark{Seq: b.seqs[k], At: b.marks[k]})
		}
		to = append(to, one)
	}
	return to
}

// takeOver has the mailboxes of a connection be what a predecessor has told, once it has
// its queue.
func (m *mail) takeOver(slot uint32, c *Conn, from []handover.Mail) {
	if m.leave(slot); m.first == nil {
		return
	}
	for _, one := range slices.Backward(from) {
		b := m.allocate(slot, one.User) // goOn calls track, when the table is complete
		if b == nil {
			return
		}
		b.At, b.sent, b.pos, b.Known, b.Unread, b.Came = one.At, one.Sent, one.Pos, one.Known, one.Unread, one.Came
		b.unbound = one.Unbound
		for _, k := range one.Marks[:min(len(one.Marks), len(b.marks))] {
			b.marks[b.marked], b.seqs[b.marked] = k.At, k.Seq
			b.marked++
		}
	}
	for n := m.queues.Head(&c.queue); n != nil; n = m.queues.After(n) {
		if at := m.Messages.Origin(n.Msg); at.Seq != 0 {
			if b := m.box(slot, at.User); b != nil {
				b.waiting++
			}
		}
	}
}

// MailCame begins to deliver stored messages to those who came before the node had an
// inbox. Only its loop may call it.
func (t *Table) MailCame() { t.eachOpen(1, t.mail.goOn) }

// eachOpen calls f for the open connections from a slot on, a slice per turn of the loop.
func (t *Table) eachOpen(slot uint32, f func(uint32, *Conn)) {
	if t.mail.first == nil {
		return
	}
	for end := slot + mailSlice; slot < min(end, t.slots.High()); slot++ {
		if c := &t.conns[slot]; c.state == StateOpen && !c.is(flagDead) {
			f(slot, c)
		}
	}
	if slot < t.slots.High() {
		t.Loop.Call(func() { t.eachOpen(slot, f) })
	}
}

// goOn serves a connection that was taken over, or came before there was an inbox. The
// mailboxes that it lacks start where the node began to read the store.
func (m *mail) goOn(slot uint32, c *Conn) {
	if m.first == nil || c.state != StateOpen {
		return
	}
	if m.first[slot] != 0 {
		m.track()
	}
	m.look(slot)
	if !m.Shared.Inbox.Keeps() {
		return
	}
	start := func(tag uint64) *mailbox {
		if m.box(slot, tag) != nil {
			return nil
		}
		b := m.add(slot, tag)
		if b != nil {
			b.Came, b.pos, b.unbound = store.CameFirst, c.pos, tag == toGroups
			m.changed(slot)
		}
		return b
	}
	added := false
	for _, user := range m.Router.Users(m.handle(slot), c.users) {
		added = start(store.Hash([]byte(user))) != nil || added
	}
	if added || c.groups != 0 {
		start(toGroups)
	}
}
