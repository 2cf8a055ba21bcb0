package tap

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// steps are what a sample is counted in: hundredths of a percent.
const steps = 10_000

// In tells whether a user is in a sample of percent, which is rounded to 0.01.
// A user who is in a sample is in every larger one. It depends on nothing but
// its arguments, so that all nodes and later runs choose the same users.
func In(user string, percent float64) bool {
	return step(user) < stepsOf(percent) && !push.IsTestUser(user) // their copies would take the places of real clients
}

// stepsOf is a share as a number of steps.
func stepsOf(percent float64) uint64 {
	return uint64(math.Round(max(0, percent) * steps / 100))
}

// step is the user's place among the steps, by Lemire's multiply-shift: the
// upper half of the hash, scaled.
func step[T string | []byte](user T) uint64 { return stepAt(hash(user)) }

func stepAt(h uint64) uint64 { return h >> 32 * steps >> 32 }

// hash is FNV-1a, finished by the mixer of MurmurHash3: the upper bits of FNV
// alone hardly depend on the last bytes of a short name.
func hash[T string | []byte](s T) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// alsoMax bounds the users who are mirrored beside the sample.
const alsoMax = 1 << 16

// userSet are users, by their hash, who are not in the sample but on a
// connection that is there because of another one. Nobody leaves it before the
// tee ends: a message to somebody who is not connected is dropped by whom it is
// replayed on.
type userSet struct {
	n  atomic.Int64
	mu sync.RWMutex
	in map[uint64]struct{}
}

func (s *userSet) has(h uint64) bool {
	if s.n.Load() == 0 {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, in := s.in[h]
	return in
}

func (s *userSet) add(h uint64) bool {
	if s.has(h) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.in) >= alsoMax {
		return false
	}
	if s.in == nil {
		s.in = map[uint64]struct{}{}
	}
	s.in[h] = struct{}{}
	s.n.Store(int64(len(s.in)))
	return true
}

// empty forgets all of them.
func (s *userSet) empty() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.in = nil
	s.n.Store(0)
}

// Also mirrors the messages of a further user of a connection that is in the
// sample. False: there are too many, and the connection has to leave.
func (t *Tap) Also(user string) bool {
	r := t.run.Load()
	if r == nil {
		return true
	}
	h := hash(user)
	return stepAt(h) < r.steps.Load() || r.also.add(h)
}
