package mailbox

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// held is the connections that are to ask a shard when it answers again. Meanwhile one
// of them at a time tries.
type held struct {
	away  bool  // the inbox has refused the last question, or who tries waits for its answer
	Next  int64 // ns clock of the next try
	conns conn.FIFO[conn.Entry]
}

func (m *Set) hold(slot uint32, b *mailbox) {
	b.held = true
	m.Held[b.shard].conns.Push(conn.Entry{Slot: slot, Gen: m.Conns[slot].Gen})
}

// refused has the inbox asked again after a while, by whoever is first.
func (m *Set) refused(slot uint32, b *mailbox, after time.Duration) {
	h := &m.Held[b.shard]
	h.away, h.Next = true, m.Loop.Now()+int64(after)
	m.hold(slot, b)
}

// Tick has one connection ask an inbox that is away, and else some of those that wait.
func (m *Set) Tick() {
	for shard := range store.Shard(store.ShardCount) {
		m.tick(shard)
	}
}

func (m *Set) tick(shard store.Shard) {
	h := &m.Held[shard]
	away, left := h.away, mailSlice
	if away {
		if m.Loop.Now() < h.Next {
			return
		}
		h.away, left = false, 1
	}
	for left > 0 && h.conns.Len() > 0 && !h.away {
		e := h.conns.Pop()
		if m.Conns[e.Slot].Gen != e.Gen {
			continue
		}
		for i := m.First[e.Slot]; i != 0; i = m.Boxes[i].next {
			if b := &m.Boxes[i]; b.shard == shard {
				b.held = false
			}
		}
		if m.read(e) {
			left--
		}
	}
	if away && left == 0 && !h.away {
		h.away, h.Next = true, m.Loop.Now()+int64(mailRetry)
	}
}
