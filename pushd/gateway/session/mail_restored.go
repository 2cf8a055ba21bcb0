package session

import "github.com/pushfleet/pushfleet/pushd/gateway/protocol"

// RefetchMail makes all connections ask the store again, which was restored from a backup. It does
// so in one turn, because a new message would otherwise take a connection past the restored ones.
// Only its loop may call it.
func (t *Table) RefetchMail() {
	m := &t.mail
	for slot := uint32(1); m.first != nil && slot < t.slots.High(); slot++ {
		if c := &t.conns[slot]; c.state != StateOpen || m.first[slot] == 0 {
			continue
		}
		for i := m.first[slot]; i != 0; i = m.boxes[i].next {
			m.boxes[i].Unread = true
			m.boxes[i].Invalidate()
		}
		m.touched(slot)
		m.look(slot)
	}
}

// restart sends a gap for a mailbox whose position is from before a restore. The mailbox continues
// after the user's acknowledgement, or after came if that is earlier.
func (m *mail) restart(slot uint32, c *Conn, b *mailbox, came uint64) {
	after := m.placeOf(slot, c)
	b.Restart(came)
	*b = mailbox{Cursor: b.Cursor, user: b.user, next: b.next, pos: b.pos, waiting: b.waiting, held: b.held, unbound: b.unbound}
	m.look(slot)
	pos := m.placeOf(slot, c)
	m.out.event(slot, c, protocol.Gap{After: after, Pos: pos})
}
