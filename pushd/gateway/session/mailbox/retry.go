package mailbox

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

func (r *backlog) hold(slot uint32, b *mailbox) {
	b.held = true
	r.retries[b.shard].conns.Push(conn.Entry{Slot: slot, Gen: r.conns.Conn(slot).Gen()})
}

// retryAfter pauses all reads from a mailbox's shard.
func (r *backlog) retryAfter(slot uint32, b *mailbox, after time.Duration) {
	h := &r.retries[b.shard]
	h.away = true
	h.next = r.loop.Now() + int64(after)
	r.hold(slot, b)
}

// retry retries one read for each unavailable shard, and continues the waiting reads of the other shards.
func (r *backlog) retry() {
	for shard := range store.Shard(store.ShardCount) {
		r.retryShard(shard)
	}
}

func (r *backlog) retryShard(shard store.Shard) {
	h := &r.retries[shard]
	away := h.away
	left := connsPerStep
	if away {
		if r.loop.Now() < h.next {
			return
		}
		h.away = false
		left = 1
	}
	for left > 0 && h.conns.Len() > 0 && !h.away {
		e := h.conns.Pop()
		if r.conns.Conn(e.Slot).Gen() != e.Gen {
			continue
		}
		for b := range r.table.of(e.Slot) {
			if b.shard == shard {
				b.held = false
			}
		}
		if r.read(e) {
			left--
		}
	}
	if away && left == 0 && !h.away {
		h.away = true
		h.next = r.loop.Now() + int64(retryDelay)
	}
}
