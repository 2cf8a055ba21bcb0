package grouplog

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Held is the log that a node holds as the standby of a group's gateways.
type Held struct {
	Heads    []uint64      // the position after the last message for each gateway, the best first
	Messages []HeldMessage // the oldest first
}

// HeldMessage is a message of a standby's log.
type HeldMessage struct {
	Step uint64 // see cursor.Step
	Age  time.Duration
	// Restore returns the message with one reference, or 0.
	Restore func() slab.Ref
}

func (l *activeLog) renumbered() {
	if l.set.Renumbered != nil {
		l.set.Renumbered(l.name())
	}
}

// Recent returns the newest position of a group's log, if it has positions. It calls f with the messages that lead
// there, the newest first, until f returns false. They end at a local message. f must not use the set.
func (s *Set) Recent(group string, f func(msg slab.Ref, step uint64) bool) (head Position, ok bool) {
	log := s.Of([]byte(group))
	if !log.Exists() {
		return 0, false
	}
	l := log.lock()
	defer l.unlock()
	if !l.agreed || l.dropped {
		return 0, false
	}
	for i := l.head; i > l.first(); i-- {
		step := l.positionAt(i) - l.positionAt(i-1)
		if step <= localStepMax || !f(l.entries[i-l.first()-1].msg, uint64(step)) {
			break
		}
	}
	return l.positionAt(l.head), true
}

// GroupOf returns the group of a query.
func GroupOf(query []byte) string { return decodeQuery(query).group }

// best returns the head from which most of the wanted positions can be reached, and their number.
func (h *Held) best(wants []uint64) (head Position, found int) {
	behind := map[Position]bool{0: true}
	var steps Position
	for i := len(h.Messages) - 1; i >= 0 && len(wants) > 0; i-- {
		steps += Position(h.Messages[i].Step)
		behind[steps] = true
	}
	head = Position(h.Heads[0])
	for _, candidate := range h.Heads {
		n := 0
		for _, want := range wants {
			if behind[Position(candidate-want)] {
				n++
			}
		}
		if n > found {
			head, found = Position(candidate), n
		}
	}
	return head, found
}

// AnswerHeld is like Answer for a standby. It returns own, the result of Answer, if that is no worse. held may be nil.
func (s *Set) AnswerHeld(encoded []byte, epoch string, bytesMax int64, held *Held, own []byte) []byte {
	if held == nil {
		return own
	}
	q := decodeQuery(encoded)
	head, found := held.best(q.wants)
	if a := decodeAnswer(own); a != nil && !a.busy && (a.found > found || a.found == found && (found == 0 || a.count >= len(held.Messages))) {
		return own
	}
	var e handover.Enc
	e.Text(fieldEpoch, epoch)
	e.Uint(fieldHead, uint64(head))
	e.Uint(fieldFound, uint64(found))
	e.Uint(fieldCount, uint64(len(held.Messages)))
	var records []handover.Enc
	base := head
	for i := len(held.Messages) - 1; i >= 0 && q.from == epoch; i-- {
		m := held.Messages[i]
		msg := m.Restore()
		if msg == 0 {
			break
		}
		record := s.encodeMessage(entry{pos: base, msg: msg, at: s.Clock() - uint32(m.Age.Milliseconds())})
		s.Messages.Release(msg)
		bytesMax -= int64(len(record))
		if bytesMax < 0 {
			break
		}
		records = append(records, record)
		base -= Position(m.Step)
	}
	e.Uint(fieldBase, uint64(base))
	for i := len(records) - 1; i >= 0; i-- {
		e.Bytes(fieldMessage, records[i])
	}
	return e
}
