package router

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// A connection with several users can observe the order of their messages. The other nodes keep that order only
// once they know of the users, so Route leaves a further user's session out until then. No position covers the
// omitted messages, because such a connection cannot be resumed.

// suspended is a session that Route leaves out.
type suspended struct {
	conn push.Handle
	user uint32
}

// suspend returns the function that ends the suspension. The caller holds the shard's lock.
func (s *shard) suspend(u uint32, h push.Handle) (release func()) {
	key := suspended{h, u}
	if s.suspended == nil {
		s.suspended = map[suspended]int{}
	}
	s.suspended[key]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.suspended[key]--
		if s.suspended[key] == 0 {
			delete(s.suspended, key)
		}
	}
}

// withoutSuspended removes a user's suspended sessions from the handles that follow the first n.
func (s *shard) withoutSuspended(u uint32, handles []push.Handle, n int) []push.Handle {
	active := slices.DeleteFunc(handles[n:], func(h push.Handle) bool { return s.suspended[suspended{h, u}] > 0 })
	return handles[:n+len(active)]
}
