package figures

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/meter/stall"
)

// standstill is the time in which the process did not run though it had to: it
// was stopped, or had no processor, or its machine stood still. Nothing else in
// it can tell, because all its clocks of turns and deliveries begin after such
// a time: messages wait in buffers of the kernel meanwhile.
type standstill struct {
	mu     sync.Mutex
	total  time.Duration
	recent [2]stalls // of this span, and of the one before
	begun  time.Time // of this span
	noted  time.Time // the last call of note
}

// stalls describes the stalls that have ended in one span.
type stalls struct {
	sum, longest time.Duration
	observed     time.Duration // includes the part of a stall that lies before the span
}

const (
	// wakeEvery bounds what goes unseen of each standstill.
	wakeEvery = 100 * time.Millisecond
	// wakeLate is how late a goroutine may be woken on a machine that is well.
	wakeLate = 20 * time.Millisecond
	// randomEvery is the number of waits of which one has a random length.
	randomEvery = 10
)

// Watch measures until stop is closed how long the process stands still.
func (t *Taker) Watch(stop <-chan struct{}) {
	timer := time.NewTimer(wakeEvery)
	defer timer.Stop()
	stall.Running()
	for round := 1; ; round++ {
		wait := t.still.nextWait(round)
		due := time.Now().Add(wait)
		timer.Reset(wait)
		select {
		case <-stop:
			return
		case <-timer.C:
			t.still.note(time.Now(), time.Since(due))
			stall.Running()
		}
	}
}

// nextWait shares the wake-ups of the event loops while there are no stalls. At fixed instants, stalls with the
// same period, such as those of a CPU quota, would be seen always or never. Some waits are therefore random,
// and the instants are not fixed after a stall.
func (s *standstill) nextWait(round int) time.Duration {
	if _, longest, _ := s.read(); longest > 0 {
		return wakeEvery
	}
	if round%randomEvery == 0 {
		return rand.N(wakeEvery)
	}
	return pulse.Until(wakeEvery)
}

func (s *standstill) note(now time.Time, late time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turn(now)
	span := &s.recent[0]
	if !s.noted.IsZero() {
		span.observed += now.Sub(s.noted)
	}
	s.noted = now
	if late >= wakeLate {
		s.total += late
		span.sum += late
		span.longest = max(span.longest, late)
	}
}

// turn begins another span when this one is over.
func (s *standstill) turn(now time.Time) {
	if now.Sub(s.begun) >= recentSpan {
		s.recent, s.begun = [2]stalls{{}, s.recent[0]}, now
	}
}

// Standstill returns seconds: all since the start, and the longest of the last 10
// to 20 s.
func (t *Taker) Standstill() (total, longest float64) {
	total, longest, _ = t.still.read()
	return total, longest
}

// read is Standstill with the stalled share of the time. The share and the longest stall cover the same period.
func (s *standstill) read() (total, longest, percent float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	newer, older := s.recent[0], s.recent[1]
	sum := newer.sum + older.sum
	period := max(newer.observed+older.observed, sum, recentSpan) // one pause just after the start is no large share
	return s.total.Seconds(), max(newer.longest, older.longest).Seconds(), 100 * sum.Seconds() / period.Seconds()
}
