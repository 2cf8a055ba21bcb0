package position

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// retryQueue holds the connections that wait for an unavailable shard. Only one of them at a time tries to read.
type retryQueue struct {
	away  bool  // the last read has failed, or a trial read is under way
	next  int64 // ns clock of the next trial
	conns conn.FIFO[conn.Entry]
}

func (m *Mailboxes) hold(slot uint32, b *mailbox) {
	b.held = true
	m.retries[b.shard].conns.Push(conn.Entry{Slot: slot, Gen: m.conns.Conn(slot).Gen()})
}

// retryAfter pauses all reads from a mailbox's shard.
func (m *Mailboxes) retryAfter(slot uint32, b *mailbox, after time.Duration) {
	h := &m.retries[b.shard]
	h.away = true
	h.next = m.loop.Now() + int64(after)
	m.hold(slot, b)
}

// retry retries one read for each unavailable shard, and continues the waiting reads of the other shards.
func (m *Mailboxes) retry() {
	for shard := range store.Shard(store.ShardCount) {
		m.retryShard(shard)
	}
}

func (m *Mailboxes) retryShard(shard store.Shard) {
	h := &m.retries[shard]
	away := h.away
	left := connsPerStep
	if away {
		if m.loop.Now() < h.next {
			return
		}
		h.away = false
		left = 1
	}
	for left > 0 && h.conns.Len() > 0 && !h.away {
		e := h.conns.Pop()
		if m.conns.Conn(e.Slot).Gen() != e.Gen {
			continue
		}
		for i := m.first[e.Slot]; i != 0; i = m.boxes[i].next {
			if b := &m.boxes[i]; b.shard == shard {
				b.held = false
			}
		}
		if m.read(e) {
			left--
		}
	}
	if away && left == 0 && !h.away {
		h.away = true
		h.next = m.loop.Now() + int64(retryDelay)
	}
}
