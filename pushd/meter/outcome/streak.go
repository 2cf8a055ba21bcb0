package outcome

import (
	"maps"
	"time"
)

const (
	streakMax = 64
	streakAge = time.Minute
)

// streak holds the users who were refused since the last success. Their hashes are the same on all nodes, so one
// client that tries every node counts once in a fleet.
type streak struct {
	users  map[uint16]time.Duration
	reason string
}

func (s *streak) add(user uint16, reason string, now time.Duration) {
	if s.users == nil {
		s.users = map[uint16]time.Duration{}
	}
	if _, known := s.users[user]; known || len(s.users) < streakMax {
		s.users[user] = now
	}
	s.reason = reason
}

func (s *streak) expire(now time.Duration) {
	maps.DeleteFunc(s.users, func(_ uint16, at time.Duration) bool { return now-at >= streakAge })
}
