package outcome

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	loopSessions = 3           // short sessions after which a client counts as looping
	forgetEvery  = time.Minute // each client's count is halved
)

// shortSessions counts the recent short sessions for each hash of a client.
type shortSessions struct {
	counts []uint8 // nil until the first
	aged   time.Duration
}

func (s *shortSessions) add(hash uint16) (looping bool) {
	if s.counts == nil {
		s.counts = make([]uint8, setBits)
	}
	s.counts[hash] = min(s.counts[hash]+1, 2*loopSessions)
	return s.counts[hash] >= loopSessions
}

func (s *shortSessions) age(now time.Duration) {
	if now-s.aged < forgetEvery {
		return
	}
	s.aged = now
	for i := range s.counts {
		s.counts[i] /= 2
	}
}

// ShortSession notes a session that closed soon after it opened. It counts as a failure if the client has had several.
func (m *Meter) ShortSession(app, reason string, c Client) {
	hash := c.bit()
	m.mu.Lock()
	looping := m.short.add(hash)
	m.mu.Unlock()
	if looping {
		m.Refused(pushdapi.RequestLoop, app, reason, c)
	}
}
