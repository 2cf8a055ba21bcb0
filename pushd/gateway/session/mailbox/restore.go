package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// Refetch makes every mailbox read from the store again.
func (m *Set) Refetch() {
	for slot := uint32(1); m.First != nil && slot < m.Slots.High(); slot++ {
		if c := &m.Conns[slot]; c.State != conn.StateOpen || m.First[slot] == 0 {
			continue
		}
		for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
			m.Boxes[i].Unread = true
			m.Boxes[i].Invalidate()
		}
		m.Touched(slot)
		m.Look(slot)
	}
}

// restart sends a gap for a mailbox whose position is from before a restore. The mailbox continues
// after the user's acknowledgement, or after came if that is earlier.
func (m *Set) restart(slot uint32, c *conn.Conn, b *mailbox, came uint64) {
	after := m.PlaceOf(slot, c)
	b.Restart(came)
	*b = mailbox{Cursor: b.Cursor, user: b.user, shard: b.shard, next: b.next, pos: b.pos, waiting: b.waiting, held: b.held, unbound: b.unbound}
	m.Look(slot)
	pos := m.PlaceOf(slot, c)
	m.out.Event(slot, c, protocol.Gap{After: after, Pos: pos})
}
