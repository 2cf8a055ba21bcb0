package session

import "time"

// held is the connections that are to ask the inbox when it answers again. Meanwhile one
// of them at a time tries.
type held struct {
	away  bool  // the inbox has refused the last question, or who tries waits for its answer
	next  int64 // ns clock of the next try
	conns fifo[entry]
}

func (m *mail) hold(slot uint32, b *mailbox) {
	b.held = true
	m.held.conns.push(entry{slot: slot, gen: m.conns[slot].gen})
}

// refused has the inbox asked again after a while, by whoever is first.
func (m *mail) refused(slot uint32, b *mailbox, after time.Duration) {
	m.held.away, m.held.next = true, m.Loop.Now()+int64(after)
	m.hold(slot, b)
}

// tick has one connection ask an inbox that is away, and else some of those that wait.
func (m *mail) tick() {
	away, left := m.held.away, mailSlice
	if away {
		if m.Loop.Now() < m.held.next {
			return
		}
		m.held.away, left = false, 1
	}
	for left > 0 && m.held.conns.len() > 0 && !m.held.away {
		e := m.held.conns.pop()
		if m.conns[e.slot].gen != e.gen {
			continue
		}
		for i := m.first[e.slot]; i != 0; i = m.boxes[i].next {
			m.boxes[i].held = false
		}
		if m.read(e) {
			left--
		}
	}
	if away && left == 0 && !m.held.away {
		m.held.away, m.held.next = true, m.Loop.Now()+int64(mailRetry)
	}
}
