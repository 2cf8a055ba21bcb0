// Package lifecycle holds the phase of a node's process, and lets only one upgrade, restart or start of a drain
// happen at a time.
package lifecycle

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Phase is a step in the life of a process.
type Phase int32

// The phases. A process ends in Stopped or HandedOver.
const (
	Starting Phase = iota
	Serving
	Draining
	Stopped
	HandedOver
)

// String returns the phase as the node reports it.
func (p Phase) String() string {
	return [...]string{"starting", "serving", "draining", "stopped", "handed over"}[p]
}

// State is the state of one process. Its methods may be called from any goroutine.
type State struct {
	successor bool
	phase     atomic.Int32
	closing   atomic.Pointer[time.Time] // see BeginClosing
	operation sync.Mutex                // see TryLock
	takeover  sync.RWMutex              // see BeginTakeover
}

// New returns the state of a starting process. A successor takes over from another process.
func New(successor bool) *State { return &State{successor: successor} }

// Phase returns the current phase.
func (s *State) Phase() Phase { return Phase(s.phase.Load()) }

// Enter changes the phase.
func (s *State) Enter(p Phase) { s.phase.Store(int32(p)) }

// Serving reports whether the process has started, and has not begun to stop.
func (s *State) Serving() bool { return s.Phase() == Serving }

// BeginStop changes the phase from Serving to Draining, and returns false in any other phase. It first waits for the
// operation in progress, unless ctx ends, because a node must not close the connections that it is handing over.
func (s *State) BeginStop(ctx context.Context) bool {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !s.operation.TryLock() {
		select {
		case <-ctx.Done():
			return s.enterDraining()
		case <-tick.C:
		}
	}
	defer s.operation.Unlock()
	return s.enterDraining()
}

func (s *State) enterDraining() bool { return s.phase.CompareAndSwap(int32(Serving), int32(Draining)) }

// Leaving reports whether the process is stopping or has been handed over, and which of the two.
func (s *State) Leaving() (leaving, upgraded bool) {
	p := s.Phase()
	return p == HandedOver || p == Draining, p == HandedOver
}

// Ready returns why the process accepts no clients, or nil. A successor accepts them while it starts.
func (s *State) Ready() error {
	p := s.Phase()
	if p == Serving || p == Starting && s.successor {
		return nil
	}
	return errors.New("node is " + p.String())
}

// BeginClosing notes that the process now closes its loops and its store.
func (s *State) BeginClosing() { s.closing.Store(new(time.Now())) }

// ClosingFor returns the time since BeginClosing, or 0.
func (s *State) ClosingFor() time.Duration {
	since := s.closing.Load()
	if since == nil {
		return 0
	}
	return time.Since(*since)
}

// BeginTakeover makes TryLock wait until end is called. The predecessor can report a successful upgrade before its
// successor has finished starting.
func (s *State) BeginTakeover() (end func()) {
	s.takeover.Lock()
	return s.takeover.Unlock
}

// TryLock begins an upgrade, a restart or the start of a drain. It returns false if one is in progress.
func (s *State) TryLock() bool {
	s.takeover.RLock()
	defer s.takeover.RUnlock()
	return s.operation.TryLock()
}

// Unlock ends the operation of TryLock.
func (s *State) Unlock() { s.operation.Unlock() }
