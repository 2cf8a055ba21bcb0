package state

import (
	"slices"
	"sort"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Revision returns the state's revision.
func (s *State) Revision() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.revision
}

// ValuesRevision returns the last revision that changed a knob's value: a node
// that has applied it or a later one is current.
func (s *State) ValuesRevision() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.values
}

// History returns what happened to a knob, oldest first, and the revision that
// changed it last, for a compare-and-set. Changes of floor and before are
// forgotten.
func (s *State) History(knob string) (changes []keeperapi.Change, last, floor uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	h := s.history[knob]
	if h == nil {
		return nil, 0, 0
	}
	return slices.Clone(h.Changes), h.Last, h.Floor
}

// Audit returns the last n lines, oldest first; all of them for n ≤ 0.
func (s *State) Audit(n int) []keeperapi.Audit {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if n <= 0 || n > len(s.audit) {
		n = len(s.audit)
	}
	return slices.Clone(s.audit[len(s.audit)-n:])
}

// Delta is what a node that holds a position must hold otherwise, all of one
// moment: no half of a transaction is ever in it. When what changed since is
// forgotten, or the position is yet to come, it returns everything instead. A
// node that is not known is in the fleet and in its own scope only.
// Both are nil when nothing of the node's changed; moved is then the position
// to go on from and values the revision that the node holds without doing
// anything.
func (s *State) Delta(id string, from uint64) (all *keeperapi.Effective, delta *keeperapi.Changed, moved, values uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if from == 0 || from < s.ring.floor || from > s.revision {
		e := s.effective(id)
		return &e, nil, e.Position, e.Revision
	}
	v := s.viewOf(id)
	events := s.ring.events
	first := sort.Search(len(events), func(i int) bool { return events[i].Revision > from })
	for i := range events[first:] {
		e := &events[first+i]
		if !e.Touches(id, v.n.Labels) {
			continue
		}
		if delta == nil {
			delta = &keeperapi.Changed{Revision: s.values, Position: s.revision, Knobs: map[string]*keeperapi.Held{}}
		}
		if _, done := delta.Knobs[e.Knob]; done {
			continue
		}
		delta.Knobs[e.Knob] = nil
		if h, ok := v.held(e.Knob); ok {
			delta.Knobs[e.Knob] = &h
		}
	}
	return nil, delta, s.revision, s.values
}

// Answered tells whether a command with this idempotency key was carried out
// and is remembered: the same once more only repeats the answer.
func (s *State) Answered(id string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.answered[id] != nil
}

// Frozen returns the freeze that holds a knob, nil for none.
func (s *State) Frozen(knob string) *keeperapi.Freeze {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.frozen(knob)
}

// Values returns every value of every scope but canaries, the revision of each
// knob's last change, and the position from which events go on, all of one
// moment: who reads a value and then compares and sets by the revision must not
// overwrite what he has not seen.
func (s *State) Values() (values map[keeperapi.Scope]map[string]*keeperapi.Value, last map[string]uint64, position uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	last = make(map[string]uint64, len(s.history))
	for knob, h := range s.history {
		last[knob] = h.Last
	}
	return s.copyScopes(), last, s.revision
}

// HasOwn tells whether a node holds something that others like it may not: a
// value of its own, or one of a rollout that has not reached all.
func (s *State) HasOwn(id string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, r := range s.running {
		if r.in[id] {
			return true
		}
	}
	return len(s.scopes[keeperapi.NodeScope(id)]) > 0
}

// Marks returns the revision, the values' and the tokens' of one moment.
func (s *State) Marks() (revision, values, tokens uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.revision, s.values, s.opened
}

// Says returns what a scope says about a knob, "" for nothing. Rollouts lie
// over it.
func (s *State) Says(scope keeperapi.Scope, knob string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return text(s.at(place{scope, knob}))
}

// ring holds the latest events for watchers that resume. It is not in the
// snapshot: a member that was restored sends its watchers a whole state once.
type ring struct {
	events []keeperapi.Event // by revision
	floor  uint64            // events of this revision and before may be missing
}

// add appends one command's events and forgets the oldest, a whole revision at
// a time, so that nobody sees half a transaction.
func (r *ring) add(events []keeperapi.Event, limit int) {
	r.events = append(r.events, events...)
	r.trim(limit)
}

func (r *ring) trim(limit int) {
	over := len(r.events) - limit
	if over <= 0 {
		return
	}
	r.floor = r.events[over-1].Revision
	cut := sort.Search(len(r.events), func(i int) bool { return r.events[i].Revision > r.floor })
	r.events = keepLast(r.events, len(r.events)-cut)
}

// Since returns the events after a revision, oldest first. ok is false when
// some of them are forgotten, or the revision is yet to come (the watcher saw
// a future that was lost): then start from a whole state.
func (s *State) Since(revision uint64) (events []keeperapi.Event, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if revision < s.ring.floor || revision > s.revision {
		return nil, false
	}
	all := s.ring.events
	from := sort.Search(len(all), func(i int) bool { return all[i].Revision > revision })
	return append([]keeperapi.Event(nil), all[from:]...), true
}

// Events returns all events that are remembered, oldest first.
func (s *State) Events() []keeperapi.Event {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Clone(s.ring.events)
}

// Sums are the state in numbers, for metrics. A time is 0 where there is
// nothing that it could be of.
type Sums struct {
	Values map[keeperapi.Layer]int // by layer, but for canaries, whose values are the rollouts'
	// NodeValue is when the oldest value was set that holds for one node only
	// and has no deadline: what somebody tried and may have forgotten.
	NodeValue keeperapi.Time
	Temporary int // values with a deadline
	Freezes   int
	Tokens    int
	Rollouts  int            // running
	Rollout   keeperapi.Time // when the oldest of them was started
	// Soaked is the earliest time from which a running rollout could have gone
	// on to its next step.
	Soaked keeperapi.Time
}

// Sums looks at all values once; it copies none.
func (s *State) Sums() Sums {
	s.mu.RLock()
	defer s.mu.RUnlock()
	sums := Sums{Values: map[keeperapi.Layer]int{}, Temporary: len(s.ending), Freezes: len(s.freezes),
		Tokens: len(s.tokens), Rollouts: len(s.running)}
	for scope, values := range s.scopes {
		layer := scope.Layer()
		sums.Values[layer] += len(values)
		if layer != keeperapi.LayerNode {
			continue
		}
		for _, v := range values {
			if v.Deadline == 0 {
				sums.NodeValue = earliest(sums.NodeValue, v.At)
			}
		}
	}
	for _, r := range s.running {
		sums.Rollout = earliest(sums.Rollout, r.Started)
		sums.Soaked = earliest(sums.Soaked, r.SoakedAt())
	}
	return sums
}

// earliest of two times, of which the first may not be there yet.
func earliest(a, b keeperapi.Time) keeperapi.Time {
	if a == 0 {
		return b
	}
	return min(a, b)
}
