package figures

import (
	"sync"
	"time"
)

// standstill is the time in which the process did not run though it had to: it
// was stopped, or had no processor, or its machine stood still. Nothing else in
// it can tell, because all its clocks of turns and deliveries begin after such
// a time: messages wait in buffers of the kernel meanwhile.
type standstill struct {
	mu     sync.Mutex
	total  time.Duration
	recent [2]time.Duration // the longest of this span, and of the one before
	begun  time.Time        // of this span
}

const (
	// wakeEvery bounds what goes unseen of each standstill.
	wakeEvery = 100 * time.Millisecond
	// wakeLate is how late a goroutine may be woken on a machine that is well.
	wakeLate = 20 * time.Millisecond
)

// Watch measures until stop is closed how long the process stands still.
func (t *Taker) Watch(stop <-chan struct{}) {
	timer := time.NewTimer(wakeEvery)
	defer timer.Stop()
	for {
		due := time.Now().Add(wakeEvery)
		timer.Reset(wakeEvery)
		select {
		case <-stop:
			return
		case <-timer.C:
			t.still.note(time.Now(), time.Since(due))
		}
	}
}

func (s *standstill) note(now time.Time, late time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turn(now)
	if late >= wakeLate {
		s.total += late
		s.recent[0] = max(s.recent[0], late)
	}
}

// turn begins another span when this one is over.
func (s *standstill) turn(now time.Time) {
	if now.Sub(s.begun) >= recentSpan {
		s.recent, s.begun = [2]time.Duration{0, s.recent[0]}, now
	}
}

// Standstill returns seconds: all since the start, and the longest of the last 10
// to 20 s.
func (t *Taker) Standstill() (total, longest float64) {
	s := &t.still
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total.Seconds(), max(s.recent[0], s.recent[1]).Seconds()
}
