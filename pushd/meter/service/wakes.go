package service

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	// catchUpMS is the time that a client has after a silence to read what has waited for it.
	catchUpMS = 1000
	// slowMS is the time within which a second late answer shows a slow client, and for which that answer counts.
	slowMS = 30_000
	// For watchMS after a late answer, a client is checked every recheckMS. Heartbeats are too rare to meet its next stall.
	watchMS   = 15_000
	recheckMS = 4000
	checksMax = 1000 // in one sweep, so that many clients which wake together do not hold up the loop
)

// Wakes tells the slow clients of a loop from the absent ones. Both are overdue with an answer. A phone that wakes up
// answers late once and then keeps up, but a slow client answers late again. Wakes has an entry only for a client that
// has answered late within the last 30 s. Times are ms of the node's clock. The zero value is ready. It is not safe
// for concurrent use.
type Wakes struct {
	bySlot  map[uint32]wake
	sweptAt uint32
}

type wake struct {
	at      uint32 // of the latest late answer
	slow    bool
	overdue bool // a slow client owes an answer again
}

// Overdue returns the state of a client that has owed an answer for over a second.
func (w *Wakes) Overdue(slot, now uint32) pushdapi.UserState {
	last, woke := w.bySlot[slot]
	switch {
	case woke && last.slow && now-last.at < slowMS:
		last.overdue = true
		w.bySlot[slot] = last
		return pushdapi.UserUnserved
	case woke && now-last.at < catchUpMS:
		return pushdapi.UserServed
	}
	return pushdapi.UserSilent
}

// Alive records a sign of life.
func (w *Wakes) Alive(slot uint32, wasSilent bool, now uint32) {
	last, woke := w.bySlot[slot]
	if !wasSilent && !last.overdue {
		return
	}
	if w.bySlot == nil {
		w.bySlot = map[uint32]wake{}
	}
	w.bySlot[slot] = wake{at: now, slow: woke && now-last.at < slowMS}
}

// Awake returns for how long a client has been back from an absence. ok is false for a slow client, and for a client
// that has not been silent recently.
func (w *Wakes) Awake(slot, now uint32) (_ time.Duration, ok bool) {
	last, woke := w.bySlot[slot]
	return time.Duration(now-last.at) * time.Millisecond, woke && !last.slow
}

// Stalls reports whether a client has just answered late again, although it may have caught up since.
func (w *Wakes) Stalls(slot, now uint32) bool {
	last := w.bySlot[slot]
	return last.slow && now-last.at < watchMS
}

// Remove forgets a connection.
func (w *Wakes) Remove(slot uint32) { delete(w.bySlot, slot) }

// Sweep forgets the answers that no longer count, and has the clients with a recent one checked. Call it at each tick.
func (w *Wakes) Sweep(now uint32, check func(slot uint32)) {
	if now-w.sweptAt < recheckMS {
		return
	}
	w.sweptAt = now
	checks := 0
	for slot, last := range w.bySlot {
		if now-last.at >= slowMS {
			delete(w.bySlot, slot)
		} else if now-last.at < watchMS && checks < checksMax {
			checks++
			check(slot)
		}
	}
	if len(w.bySlot) == 0 { // a map does not shrink by itself
		w.bySlot = nil
	}
}
