package link

import "time"

// Stepped is a link without goroutines, timers or randomness, for deterministic simulations.
// Call Step instead of Start, and Stop instead of Close.
type Stepped struct {
	*Link
	due time.Time
}

// NewStepped returns a started link that reads the given clock.
func NewStepped(c Config, seed uint64, now func() time.Time) *Stepped {
	l := newLink(c, seed, now)
	l.live.heardAt = now()
	l.beginWait(now())
	return &Stepped{Link: l}
}

// Due returns the time of the next Step. Any call on a link of the same Mesh can bring it forward.
func (s *Stepped) Due() time.Time {
	switch {
	case len(s.wake)+len(s.arrived)+len(s.detour.wake) > 0:
		return s.now()
	case !s.live.checkAt.IsZero() && s.live.checkAt.Before(s.due):
		return s.live.checkAt
	}
	return s.due
}

// Step does the work of the link's timer and goroutines.
func (s *Stepped) Step() {
	if !s.live.checkAt.IsZero() && !s.now().Before(s.live.checkAt) {
		s.checkTimeout()
	}
	s.takeArrived()
	for _, signal := range []chan struct{}{s.wake, s.arrived, s.detour.wake} {
		if len(signal) > 0 {
			<-signal
		}
	}
	wait, _ := s.flushDetour()
	s.mu.Lock()
	defer s.mu.Unlock()
	wait = min(wait, s.sendDue(false))
	s.due = s.now().Add(wait)
}

// Stop is like Close with a context that is done.
func (s *Stepped) Stop(successor bool) {
	s.beginClose(successor)
	s.closed = true
	s.sendClose()
}
