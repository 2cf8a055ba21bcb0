// Package signal has goroutines wait for a value to change.
package signal

import "sync"

// Signal holds a value and tells those who wait when it changes. Its zero value
// is ready. Waiters that do not look in time see only the latest value.
type Signal[T comparable] struct {
	mu      sync.Mutex
	value   T
	changed chan struct{} // made when somebody asks, closed with the next change
	ended   bool
}

// Get returns the value and a channel that is closed when it changes.
func (s *Signal[T]) Get() (T, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
		if s.ended {
			close(s.changed)
		}
	}
	return s.value, s.changed
}

// Set changes the value and tells whether it was another one.
func (s *Signal[T]) Set(v T) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.value == v {
		return false
	}
	s.value = v
	if s.changed != nil && !s.ended {
		close(s.changed)
		s.changed = nil
	}
	return true
}

// End wakes all waiters, now and later.
func (s *Signal[T]) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed != nil && !s.ended {
		close(s.changed)
	}
	s.ended = true
}
