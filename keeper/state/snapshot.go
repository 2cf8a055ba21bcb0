package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// image is a snapshot: JSON, in which maps are sorted, so that one state has
// one form. Derived fields and the ring of events are left out. Its format is
// the version of the commands that made the state.
type image struct {
	Format    int                                             `json:"format"`
	Revision  uint64                                          `json:"revision"`
	Values    uint64                                          `json:"values_revision"`
	Limits    keeperapi.Limits                                `json:"limits"`
	Schemas   map[string]keeperapi.Schema                     `json:"schemas,omitempty"`
	Nodes     map[string]*keeperapi.Node                      `json:"nodes,omitempty"`
	Scopes    map[keeperapi.Scope]map[string]*keeperapi.Value `json:"scopes,omitempty"`
	History   map[string]*history                             `json:"history,omitempty"`
	Freezes   map[string]*keeperapi.Freeze                    `json:"freezes,omitempty"`
	Rollouts  []keeperapi.Rollout                             `json:"rollouts,omitempty"`
	Tokens    map[string]*keeperapi.Token                     `json:"tokens,omitempty"`
	Audit     []keeperapi.Audit                               `json:"audit,omitempty"`
	Answers   []*answer                                       `json:"answers,omitempty"`
	Placed    *keeperapi.Placement                            `json:"placement,omitempty"`
	Trust     *Trust                                          `json:"trust,omitempty"`
	Documents map[string]*document                            `json:"documents,omitempty"`
	Stores    *keeperapi.Stores                               `json:"stores,omitempty"`

	TokenHistory []tokenRevision `json:"token_history,omitempty"`
}

// Snapshot returns the whole state of now, yet to be encoded: that takes 45 ms
// with 4,000 nodes, and nobody waits for it. Equal states have equal bytes.
func (s *State) Snapshot() (encode func() ([]byte, error)) {
	i, err := s.image()
	return func() ([]byte, error) {
		if err != nil {
			return nil, err
		}
		b, err := json.Marshal(i)
		if err != nil {
			return nil, fmt.Errorf("encode snapshot: %w", err)
		}
		return b, nil
	}
}

// image copies what changes in place; nodes, values and the like never do.
func (s *State) image() (*image, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.unread != 0 { // it would pass for the state at a later entry
		return nil, tooNew(s.unread)
	}
	i := &image{Format: s.version, Revision: s.revision, Values: s.values, Limits: s.limits, Placed: s.placement,
		Schemas: make(map[string]keeperapi.Schema, len(s.schemas)), Nodes: maps.Clone(s.nodes), Scopes: s.copyScopes(),
		History: make(map[string]*history, len(s.history)), Freezes: maps.Clone(s.freezes), Tokens: maps.Clone(s.tokens),
		Audit: slices.Clone(s.audit), Answers: slices.Clone(s.answers), Trust: s.trust, Documents: s.documents, Stores: s.stores,
		TokenHistory: slices.Clone(s.tokenHistory)}
	for hash, sc := range s.schemas {
		i.Schemas[hash] = sc.decls
	}
	for knob, h := range s.history {
		i.History[knob] = &history{h.Last, h.Floor, slices.Clone(h.Changes)}
	}
	for _, r := range s.started {
		i.Rollouts = append(i.Rollouts, r.Rollout)
	}
	return i, nil
}

// Restore replaces the state by a snapshot. With an error it is as before.
func (s *State) Restore(snapshot []byte) error {
	var i image
	err := json.Unmarshal(snapshot, &i) // reads on after what it does not know
	if i.Format > Version {
		return fmt.Errorf("the snapshot has version %d, but this keeper supports only up to version %d: run the release that wrote it, or a later release", i.Format, Version)
	}
	fresh := New()
	if err == nil {
		err = fresh.take(&i)
	}
	if err != nil {
		return fmt.Errorf("read snapshot: %w; restore an older snapshot", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.content = fresh.content
	return nil
}

// Swap exchanges the content of two states, of which nobody else uses the other.
func (s *State) Swap(other *State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.content, other.content = other.content, s.content
}

var errDamaged = errors.New("the snapshot is inconsistent")

// take fills an empty state and derives the rest.
func (s *State) take(i *image) error {
	if i.Format < 1 {
		return errDamaged
	}
	s.version, s.revision, s.values, s.limits = i.Format, i.Revision, i.Values, i.Limits
	s.ring.floor, s.opened = i.Revision, i.Revision
	for hash, defs := range i.Schemas {
		sc, no := readSchema(defs)
		if no != nil {
			return no
		}
		s.schemas[hash] = sc
	}
	for id, n := range i.Nodes {
		if n == nil || n.ID != id || n.Schema != "" && s.schemas[n.Schema] == nil {
			return errDamaged
		}
		if n.Schema != "" {
			s.schemas[n.Schema].users++
		}
		s.nodes[id] = n
	}
	for scope, knobs := range i.Scopes {
		for knob, v := range knobs {
			if v == nil {
				return errDamaged
			}
			s.put(place{scope, knob}, v)
		}
	}
	for knob, h := range i.History {
		if h == nil {
			return errDamaged
		}
		s.history[knob] = h
	}
	if !takeNamed(s.freezes, i.Freezes, func(f *keeperapi.Freeze) string { return f.Knob }) ||
		!takeNamed(s.tokens, i.Tokens, func(t *keeperapi.Token) string { return t.Name }) {
		return errDamaged
	}
	for _, t := range s.tokens {
		s.hashes[t.Hash] = t
	}
	s.placement, s.tokenHistory = i.Placed, i.TokenHistory
	s.audit, s.trust = i.Audit, i.Trust
	for id, d := range i.Documents {
		if d == nil || d.ID != id {
			return errDamaged
		}
	}
	s.documents, s.stores = i.Documents, i.Stores
	return s.takeRest(i)
}

func (s *State) takeRest(i *image) error {
	for _, one := range i.Rollouts {
		r := &rollout{Rollout: one}
		if s.rollouts[r.ID] != nil || r.Step < 0 || r.Step >= len(r.Steps) {
			return errDamaged
		}
		r.read()
		s.rollouts[r.ID] = r
		s.started = append(s.started, r)
		if r.Phase == keeperapi.PhaseRunning {
			s.running = append(s.running, r)
		}
	}
	for _, a := range i.Answers {
		if a == nil || s.answered[a.ID] != nil {
			return errDamaged
		}
		s.answers = append(s.answers, a)
		s.answered[a.ID] = a
	}
	return nil
}

// takeNamed copies a table whose entries carry their own name.
func takeNamed[T any](to, from map[string]*T, name func(*T) string) bool {
	for key, v := range from {
		if v == nil || name(v) != key {
			return false
		}
	}
	maps.Copy(to, from)
	return true
}

func (s *State) copyScopes() map[keeperapi.Scope]map[string]*keeperapi.Value {
	out := make(map[keeperapi.Scope]map[string]*keeperapi.Value, len(s.scopes))
	for scope, knobs := range s.scopes {
		out[scope] = maps.Clone(knobs)
	}
	return out
}

// Foresight is what a command would do.
type Foresight struct {
	Result keeperapi.Result
	Events []keeperapi.Event
	Diff   []keeperapi.NodeDiff // what nodes would hold otherwise, by node and knob
}

// Preview applies a command to a copy and tells what it would do. The state
// stays as it is. It costs two copies, so it is for people.
func (s *State) Preview(cmd []byte) (f Foresight, err error) {
	before, err := s.copy()
	if err != nil {
		return f, err
	}
	after, err := before.copy()
	if err != nil {
		return f, err
	}
	if err := json.Unmarshal(after.Apply(0, cmd), &f.Result); err != nil {
		return f, fmt.Errorf("preview: %w", err)
	}
	f.Events, _ = after.Since(before.revision)
	touched := map[string]bool{}
	for _, e := range f.Events {
		if e.ChangesValues() {
			touched[e.Knob] = true
		}
	}
	knobs := slices.Sorted(maps.Keys(touched))
	for _, id := range slices.Sorted(maps.Keys(after.nodes)) {
		f.Diff = append(f.Diff, compare(before.viewOf(id), after.viewOf(id), knobs)...)
	}
	return f, nil
}

func (s *State) copy() (*State, error) {
	i, err := s.image()
	if err != nil {
		return nil, err
	}
	c := New()
	if err := c.take(i); err != nil {
		return nil, fmt.Errorf("copy the state: %w", err)
	}
	return c, nil
}

// compare returns what a node would hold otherwise, of the knobs it declares.
func compare(before, after *view, knobs []string) (out []keeperapi.NodeDiff) {
	for _, knob := range knobs {
		if !after.s.declares(after.n, knob) {
			continue
		}
		old, _ := before.held(knob)
		now, _ := after.held(knob)
		if old.Value == now.Value && old.Layer == now.Layer && old.Deadline == now.Deadline {
			continue
		}
		out = append(out, keeperapi.NodeDiff{Node: after.n.ID, Knob: knob, Old: old.Value, New: now.Value,
			OldScope: old.Scope, NewScope: now.Scope, Deadline: now.Deadline})
	}
	return out
}
