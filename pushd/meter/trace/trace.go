// Package trace passes the events of traced users to the operators who watch them.
package trace

import (
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Tracer hands events of the users that somebody watches to who watches them.
// Nobody watching costs one flag check per message.
type Tracer struct {
	n atomic.Int32

	mu   sync.Mutex
	subs map[*Subscription]struct{}
}

// Subscription is one watched user.
type Subscription struct {
	User string
	C    chan pushdapi.TraceEvent
	lost atomic.Uint64
	t    *Tracer
}

// traceBuffer is how many events may wait for a watcher; more are lost and
// counted, so that a slow terminal never slows a connection.
const traceBuffer = 1024

// New makes a Tracer.
func New() *Tracer { return &Tracer{subs: map[*Subscription]struct{}{}} }

// Watch begins to collect events of a user.
func (t *Tracer) Watch(user string) *Subscription {
	s := &Subscription{User: user, C: make(chan pushdapi.TraceEvent, traceBuffer), t: t}
	t.mu.Lock()
	t.subs[s] = struct{}{}
	t.mu.Unlock()
	t.n.Add(1)
	return s
}

// Lost is the number of events that did not fit the buffer.
func (s *Subscription) Lost() uint64 { return s.lost.Load() }

// Close ends the watch. C is not closed.
func (s *Subscription) Close() {
	s.t.mu.Lock()
	_, there := s.t.subs[s]
	delete(s.t.subs, s)
	s.t.mu.Unlock()
	if there {
		s.t.n.Add(-1)
	}
}

// Active tells whether anybody watches anything.
func (t *Tracer) Active() bool { return t.n.Load() > 0 }

// Watched tells whether the user is watched.
func (t *Tracer) Watched(user string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.subs {
		if s.User == user {
			return true
		}
	}
	return false
}

// Emit gives an event to the watchers of e.User.
func (t *Tracer) Emit(e pushdapi.TraceEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.subs {
		if s.User != e.User {
			continue
		}
		select {
		case s.C <- e:
		default:
			s.lost.Add(1)
		}
	}
}
