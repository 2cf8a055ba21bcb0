package instrument

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Transit sums up the ages that a connection's messages had when they reached this node.
type Transit struct {
	Messages uint64
	Sum      time.Duration
	Max      time.Duration // since the last glance
}

// transits holds a Transit for each connection that is being watched, by slot.
type transits map[uint32]*watchedTransit

type watchedTransit struct {
	Transit
	seenMS uint32
}

// watchEndsMS is how long after the last glance a connection no longer counts as watched.
const watchEndsMS = 15_000

// glance returns the sum since the first glance at a connection.
func (t transits) glance(slot, nowMS uint32) Transit {
	w := t[slot]
	if w == nil {
		w = &watchedTransit{}
		t[slot] = w
	}
	seen := w.Transit
	w.Max, w.seenMS = 0, nowMS
	return seen
}

func (t transits) count(slot uint32, age slab.Age) {
	if w := t[slot]; w != nil {
		w.Messages++
		w.Sum, w.Max = w.Sum+age.Duration(), max(w.Max, age.Duration())
	}
}

func (t transits) expire(nowMS uint32) {
	for slot, w := range t {
		if nowMS-w.seenMS > watchEndsMS {
			delete(t, slot)
		}
	}
}
