package mailbox

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// held is the connections that are to ask the inbox when it answers again. Meanwhile one
// of them at a time tries.
type held struct {
	away  bool  // the inbox has refused the last question, or who tries waits for its answer
	Next  int64 // ns clock of the next try
	conns conn.FIFO[conn.Entry]
}

func (m *Set) hold(slot uint32, b *mailbox) {
	b.held = true
	m.Held.conns.Push(conn.Entry{Slot: slot, Gen: m.Conns[slot].Gen})
}

// refused has the inbox asked again after a while, by whoever is first.
func (m *Set) refused(slot uint32, b *mailbox, after time.Duration) {
	m.Held.away, m.Held.Next = true, m.Loop.Now()+int64(after)
	m.hold(slot, b)
}

// Tick has one connection ask an inbox that is away, and else some of those that wait.
func (m *Set) Tick() {
	away, left := m.Held.away, mailSlice
	if away {
		if m.Loop.Now() < m.Held.Next {
			return
		}
		m.Held.away, left = false, 1
	}
	for left > 0 && m.Held.conns.Len() > 0 && !m.Held.away {
		e := m.Held.conns.Pop()
		if m.Conns[e.Slot].Gen != e.Gen {
			continue
		}
		for i := m.First[e.Slot]; i != 0; i = m.Boxes[i].next {
			m.Boxes[i].held = false
		}
		if m.read(e) {
			left--
		}
	}
	if away && left == 0 && !m.Held.away {
		m.Held.away, m.Held.Next = true, m.Loop.Now()+int64(mailRetry)
	}
}
