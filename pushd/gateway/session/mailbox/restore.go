package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Refetch makes every mailbox read from the store again.
func (m *Set) Refetch() {
	for slot := uint32(1); m.table.exists() && slot < m.conns.High(); slot++ {
		if c := m.conns.Conn(slot); c.State() != conn.StateOpen || !m.table.has(slot) {
			continue
		}
		for b := range m.table.of(slot) {
			b.Unread = true
			b.Invalidate()
		}
		m.due.schedule(slot)
	}
}

// Rewind moves the connections that have passed a position back to it, because the store has lost the later messages.
func (m *Set) Rewind(to uint64) {
	m.eachOpen(1, func(slot uint32, c *conn.Conn) { m.backlog.rewindTo(slot, c, store.ShardOf(to), to) })
}

func (r *backlog) rewindTo(slot uint32, c *conn.Conn, shard store.Shard, end uint64) {
	r.jump(slot, c, "", func() bool { return r.rewind(slot, shard, end, end+1) })
}

// relocate moves a mailbox whose position the store does not know, and reports whether any mailbox has moved.
func (r *backlog) relocate(slot uint32, b *mailbox, got *store.Batch) bool {
	switch {
	case !got.Restored:
		return r.rewind(slot, b.shard, got.From, b.At)
	case b.Known && b.shard != 0 && store.ShardOf(b.At) == 0: // the name has moved, and its old shard had deleted messages
		b.Resume(got.From)
	default: // the position is from before a restore
		b.Restart(got.From)
		b.forgetSent()
	}
	r.due.schedule(slot)
	return true
}

// rewind restarts a shard's mailboxes that have reached lost at end, and reports whether there were any.
func (r *backlog) rewind(slot uint32, shard store.Shard, end, lost uint64) (moved bool) {
	for b := range r.table.of(slot) {
		if b.shard == shard && b.Rewind(end, lost) {
			b.forgetSent()
			if b.user == toGroups {
				r.set.joins.rewound(slot, b)
			}
			moved = true
		}
	}
	if moved {
		r.due.schedule(slot)
	}
	return moved
}
