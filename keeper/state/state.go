// Package state is the replicated state of keepers as a pure machine: commands
// in, revisions and events out. It has no clock, no randomness and no I/O: the
// leader stamps the time into the command, so every member that applies the
// same commands holds the same bytes.
package state

import (
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// State is the whole of it. Apply, Restore and readers may be called from
// different goroutines; Apply and Restore are called by one at a time.
type State struct {
	mu sync.RWMutex // all of content
	content
}

// content is all of a state that one lock guards.
type content struct {
	version int // the newest among the commands so far; snapshots carry it
	unread  int // not in the snapshot: see Unread

	revision uint64 // of the last command that changed anything seen outside
	values   uint64 // revision of the last that changed a knob's value
	limits   keeperapi.Limits

	nodes   map[string]*keeperapi.Node
	schemas map[string]*schema // by hash, while a node refers to it

	scopes  map[keeperapi.Scope]map[string]*keeperapi.Value // scope → knob → value
	count   int                                             // values in scopes
	ending  map[place]keeperapi.Time                        // derived: those with a deadline
	history map[string]*history                             // by knob
	freezes map[string]*keeperapi.Freeze

	rollouts map[string]*rollout
	started  []*rollout // in the order of their start
	running  []*rollout // derived, same order

	tokens map[string]*keeperapi.Token // by name
	hashes map[string]*keeperapi.Token // derived
	opened uint64                      // not in the snapshot: revision of the last that changed which tokens hold, or a later one
	audit  []keeperapi.Audit

	tokenHistory []tokenRevision // oldest first

	trust *Trust // nil until a command has needed it

	documents map[string]*document // by ID; replaced as a whole

	placement *keeperapi.Placement // nil until a command has needed it

	stores *keeperapi.Stores // from the latest document of keeperapi.StoresItem; nil before the first

	answers  []*answer // oldest first
	answered map[string]*answer

	ring ring // not in the snapshot
}

// place is one knob in one scope.
type place struct {
	scope keeperapi.Scope
	knob  string
}

// New returns the state of a fleet without nodes, at revision 0.
func New() *State {
	return &State{content: content{
		version:  1,
		limits:   keeperapi.DefaultLimits(),
		nodes:    map[string]*keeperapi.Node{},
		schemas:  map[string]*schema{},
		scopes:   map[keeperapi.Scope]map[string]*keeperapi.Value{},
		ending:   map[place]keeperapi.Time{},
		history:  map[string]*history{},
		freezes:  map[string]*keeperapi.Freeze{},
		rollouts: map[string]*rollout{},
		tokens:   map[string]*keeperapi.Token{},
		hashes:   map[string]*keeperapi.Token{},
		answered: map[string]*answer{},
	}}
}
