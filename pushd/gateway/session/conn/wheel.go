package conn

import (
	"time"
)

// wheel holds the rare deadlines of connections: handshakes, polls, goodbyes.
// It is a hashed timing wheel (Varghese and Lauck, 1987) with one slot per
// tick; heartbeats do not use it, they are a sweep over a column. An entry is
// never taken back: when it comes due it is compared with what the connection
// is then.
type wheel struct {
	slots [wheelSize][]Entry
	at    uint64
}

const wheelSize = 1024 // ticks; deadlines beyond go round again

// Entry names a connection, and in the wheel also the kind of its deadline.
type Entry struct {
	Slot  uint32
	Gen   uint16
	Kind  uint8
	round uint8
}

// Kinds of deadlines.
const (
	DueHandshake uint8 = iota
	DuePoll
	DueClose   // close the socket, goodbye or not
	DueGoodbye // say goodbye (drain)
	DueAnswer  // to a ping
	DueKeys    // look at the request again: the keys of its token may be there, or an upgrade has lost its place in the queue
	DueStore   // read from the store again
	DueProbe   // end a liveness probe
	DueReplay  // continue a replay after an upgrade
)

// add makes the entry come due after so many ticks, which must be at least one.
func (w *wheel) add(e Entry, ticks uint64) {
	e.round = uint8(min(255, (ticks-1)/wheelSize))
	i := (w.at + ticks) % wheelSize
	w.slots[i] = append(w.slots[i], e)
}

// tick advances by one and gives what is due to f. f may add entries.
func (w *wheel) tick(f func(Entry)) {
	w.at++
	i := w.at % wheelSize
	due := w.slots[i]
	w.slots[i] = nil
	for _, e := range due {
		if e.round > 0 {
			e.round--
			w.slots[i] = append(w.slots[i], e)
			continue
		}
		f(e)
	}
}

// all yields every deadline with the ticks that are left until it is due.
func (w *wheel) all(yield func(e Entry, ticks uint64) bool) {
	for i := range uint64(wheelSize) {
		for _, e := range w.slots[(w.at+1+i)%wheelSize] {
			if !yield(e, i+1+uint64(e.round)*wheelSize) {
				return
			}
		}
	}
}

// Due adds a deadline for a connection.
func (r *Records) Due(slot uint32, kind uint8, after time.Duration) {
	r.wheel.add(Entry{Slot: slot, Gen: r.conns[slot].gen, Kind: kind}, r.ticksIn(after))
}

// DueAt returns the tick that handles a deadline if Due adds it now. A stalled loop misses ticks, so the time of that
// tick is not known.
func (r *Records) DueAt(after time.Duration) uint64 { return r.wheel.at + r.ticksIn(after) }

// Passed reports whether the deadlines of a tick have been handled.
func (r *Records) Passed(tick uint64) bool { return r.wheel.at >= tick }

func (r *Records) ticksIn(d time.Duration) uint64 {
	every := r.Loop.TickEvery()
	return max(1, uint64((d+every-1)/every))
}

// Tick advances the deadlines by one tick, and calls f for each one that is due.
func (r *Records) Tick(f func(slot uint32, c *Conn, kind uint8)) {
	r.wheel.tick(func(e Entry) {
		if c := &r.conns[e.Slot]; c.gen == e.Gen {
			f(e.Slot, c, e.Kind)
		}
	})
}

// Deadlines yields the deadlines of the existing connections, each with the time until it is due.
func (r *Records) Deadlines(yield func(Entry, time.Duration) bool) {
	for e, ticks := range r.wheel.all {
		c := &r.conns[e.Slot]
		if c.gen == e.Gen && c.state != StateFree && !yield(e, time.Duration(ticks)*r.Loop.TickEvery()) {
			return
		}
	}
}
