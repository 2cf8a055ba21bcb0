// Package watch tells those who wait that the replicated state has moved on.
// Nobody who waits can hold a commit up: a commit only closes a channel, and
// whoever is slow reads later what is then the latest.
package watch

import (
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// Hub knows how far the state is. Its zero value is ready. Values and tokens
// have signals of their own, so that four thousand nodes that join do not wake
// each other.
type Hub struct {
	any, values, tokens signal.Signal[uint64]
}

// Moved notes where the state is now. A restored state may be behind.
func (h *Hub) Moved(revision, values, tokens uint64) {
	h.any.Set(revision)
	h.values.Set(values)
	h.tokens.Set(tokens)
}

// Any returns the state's revision and a channel that is closed when it is
// another.
func (h *Hub) Any() (uint64, <-chan struct{}) { return h.any.Get() }

// Values is Any for revisions that changed a knob's value.
func (h *Hub) Values() (uint64, <-chan struct{}) { return h.values.Get() }

// Tokens is Any for revisions that changed which tokens hold.
func (h *Hub) Tokens() (uint64, <-chan struct{}) { return h.tokens.Get() }

// Machine is a state that tells a hub of each step.
type Machine struct {
	*state.State
	hub *Hub

	mu      sync.Mutex
	follows bool         // the log goes on, or will: see Show
	behind  *state.State // what was carried out, while the state shows more
}

// Machine couples a state to the hub.
func (h *Hub) Machine(s *state.State) *Machine {
	m := &Machine{State: s, hub: h}
	h.Moved(s.Marks())
	return m
}

// Show has readers see what the disk holds, until Follow. A member that starts
// and finds no leader does not know what of its log is committed, and would look
// as if it had never known anything.
func (m *Machine) Show(disk *state.State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.follows && m.behind == nil {
		m.State.Swap(disk)
		m.behind = disk
		m.hub.Moved(m.Marks())
	}
}

// Follow ends Show, now and for later: there is a leader, or a command.
func (m *Machine) Follow() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.follows = true
	m.back()
}

func (m *Machine) back() {
	if m.behind != nil {
		m.State.Swap(m.behind)
		m.behind = nil
		m.hub.Moved(m.Marks())
	}
}

// Snapshot returns the state; see state.State.
func (m *Machine) Snapshot() func() ([]byte, error) {
	m.Follow()
	return m.State.Snapshot()
}

// Apply runs one command; see state.State.
func (m *Machine) Apply(index uint64, cmd []byte) []byte {
	m.Follow()
	out := m.State.Apply(index, cmd)
	m.hub.Moved(m.Marks())
	return out
}

// Restore replaces the state; see state.State.
func (m *Machine) Restore(snapshot []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.back()
	err := m.State.Restore(snapshot)
	m.hub.Moved(m.Marks())
	return err
}

// Feed is one watcher's way through the revisions.
type Feed struct {
	state    *state.State
	position uint64
	whole    bool // the next frame is a snapshot
}

// NewFeed begins after a revision; 0 begins with a snapshot.
func NewFeed(s *state.State, from uint64) *Feed {
	return &Feed{state: s, position: from, whole: from == 0}
}

// Next returns what the watcher has not seen yet, nil for nothing: events, or a
// snapshot when they are forgotten or belong to a state that was lost.
func (f *Feed) Next(now keeperapi.Time) *keeperapi.WatchFrame {
	if !f.whole {
		events, ok := f.state.Since(f.position)
		if ok && len(events) == 0 {
			return nil
		}
		if ok {
			f.position = events[len(events)-1].Revision
			return &keeperapi.WatchFrame{Position: f.position, NowMS: now, Events: events}
		}
	}
	values, _, position := f.state.Values()
	f.whole, f.position = false, position
	return &keeperapi.WatchFrame{Position: position, NowMS: now, Snapshot: true, Values: values}
}
