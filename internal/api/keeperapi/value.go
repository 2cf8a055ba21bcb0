package keeperapi

import (
	"maps"
	"slices"
	"strings"
)

// Value is what one scope says about one knob, and where it comes from. It is
// never changed once it is kept: a new one takes its place.
type Value struct {
	Value    string `json:"value"`
	Revision uint64 `json:"revision"`
	Who      string `json:"who,omitempty"`
	At       Time   `json:"at_ms"`
	Why      string `json:"why,omitempty"`
	From     string `json:"from,omitempty"`
	Guard    string `json:"guard,omitempty"`
	Rollout  string `json:"rollout,omitempty"` // that made it
	// Deadline ends a temporary value; Before is what then returns in this
	// scope, nil for nothing. Only a temporary value has one.
	Deadline Time   `json:"deadline_ms,omitempty"`
	Before   *Value `json:"before,omitempty"`
	// Under is what the scope said before a value with a Guard: what nodes go
	// back to when it breaks. The values in it have no Under.
	Under *Value `json:"under,omitempty"`
}

// Lasting returns the value that remains when all temporary values have ended, or nil. v may be nil.
func (v *Value) Lasting() *Value {
	for v != nil && v.Deadline != 0 {
		v = v.Before
	}
	return v
}

// Held is what one node must hold for one knob.
type Held struct {
	Value    string `json:"value"`
	Layer    Layer  `json:"layer"`
	Scope    Scope  `json:"scope"`
	Revision uint64 `json:"revision"`
	Guard    string `json:"guard,omitempty"`
	Rollout  string `json:"rollout,omitempty"`
	Intended bool   `json:"intended,omitempty"` // see RolloutStart
	Deadline Time   `json:"deadline_ms,omitempty"`
	// Then is what follows, each from the Deadline of the one before on, so
	// that a node can go back with every keeper dead. The last has no
	// deadline.
	Then []Later `json:"then,omitempty"`
	// Else is what the node goes back to by itself when the Guard breaks, or
	// when a canary's keepers do not answer for too long: what it would hold
	// without this value. Only with a Guard or in the canary layer.
	Else *Later `json:"else,omitempty"`
	// ElseThen follows Else as Then follows the value.
	ElseThen []Later `json:"else_then,omitempty"`
}

// RolloutDone reports whether the value comes from a rollout that has finished. The rollout's guard no longer applies.
func (h *Held) RolloutDone() bool { return h.Rollout != "" && h.Layer != LayerCanary }

// Later is what a knob will hold once something has expired. With the layer
// default Value is empty: the node knows its own.
type Later struct {
	Value    string `json:"value,omitempty"`
	Layer    Layer  `json:"layer"`
	Scope    Scope  `json:"scope,omitempty"`
	Deadline Time   `json:"deadline_ms,omitempty"`
}

// Effective is all that a node must hold. A knob that is absent has the
// node's default.
type Effective struct {
	Node     string          `json:"node"`
	Revision uint64          `json:"revision"` // the last that changed a value anywhere: what the node acknowledges
	Position uint64          `json:"position"` // where to resume the stream of events
	Knobs    map[string]Held `json:"knobs"`
}

// Explain says why a node holds what it holds.
type Explain struct {
	Node   string       `json:"node"`
	Knob   string       `json:"knob"`
	Value  string       `json:"value"` // the default when the winner is LayerDefault
	Winner Layer        `json:"winner"`
	Scope  Scope        `json:"scope,omitempty"`
	Layers []LayerValue `json:"layers"` // the weakest first
	Frozen *Freeze      `json:"frozen,omitempty"`
	Decl   *Decl        `json:"decl,omitempty"` // nil if the node does not declare the knob
}

// LayerValue is one layer's say. A node is in several groups, so LayerGroup
// may occur more than once: of these the latest revision wins.
type LayerValue struct {
	Layer Layer `json:"layer"`
	Scope Scope `json:"scope"`
	Wins  bool  `json:"wins,omitempty"`
	Value
}

// Change is one line of a knob's history. Old and New are nil where the scope
// said nothing.
type Change struct {
	Revision uint64 `json:"revision"`
	Kind     Kind   `json:"kind"`
	Scope    Scope  `json:"scope"`
	Old      *Value `json:"old,omitempty"`
	New      *Value `json:"new,omitempty"`
	Who      string `json:"who,omitempty"`
	At       Time   `json:"at_ms"`
	Why      string `json:"why,omitempty"`
	From     string `json:"from,omitempty"`
}

// NodeDiff is what one node would hold otherwise after a change. An empty text
// is the node's default.
type NodeDiff struct {
	Node     string `json:"node"`
	Knob     string `json:"knob"`
	Old      string `json:"old,omitempty"`
	New      string `json:"new,omitempty"`
	OldScope Scope  `json:"old_scope,omitempty"`
	NewScope Scope  `json:"new_scope,omitempty"`
	Deadline Time   `json:"deadline_ms,omitempty"` // of the new one
}

// Txn changes several knobs, all or none, at one revision.
type Txn struct {
	Changes []Assign `json:"changes"`
	// ForMS makes every value temporary: it ends so many milliseconds after
	// the leader took the command. 0 means for good.
	ForMS int64  `json:"for_ms,omitempty"`
	Guard string `json:"guard,omitempty"` // for the nodes; not read here
	// IfRev refuses the transaction when one of its knobs changed, in any
	// scope, after that revision. nil does not ask, 0 means never changed.
	IfRev *uint64 `json:"if_rev,omitempty"`
	// NowAll breaks the glass: a freeze does not hold, rollouts of these
	// knobs are aborted. It needs a reason.
	NowAll bool `json:"now_all,omitempty"`
	// Tokens change in the same revision. An entry without a hash changes the rights of a token, and keeps its secret.
	Tokens []TokenSet `json:"tokens,omitempty"`
}

// Assign sets or unsets one knob in one scope.
type Assign struct {
	Knob  string `json:"knob"`
	Scope Scope  `json:"scope"`
	Value string `json:"value,omitempty"`
	Unset bool   `json:"unset,omitempty"`
	// Lasting changes the value that the scope keeps, whether or not a node uses it now. Temporary values stay above
	// it, and the node or application need not exist yet.
	Lasting bool `json:"lasting,omitempty"`
	List    bool `json:"-"` // see Decl.List; the leader finds it out
}

// Rollback makes every value what it was at a revision, by a new revision.
// Temporary values whose time has passed since stay away.
type Rollback struct {
	To     uint64   `json:"to"`
	Knobs  []string `json:"knobs,omitempty"` // empty: all that changed since
	IfRev  *uint64  `json:"if_rev,omitempty"`
	NowAll bool     `json:"now_all,omitempty"`
}

// AllKnobs freezes everything.
const AllKnobs = "*"

// FreezeSet freezes or thaws a knob, or AllKnobs. It needs a reason to freeze.
type FreezeSet struct {
	Knob string `json:"knob"`
	Off  bool   `json:"off,omitempty"`
}

// Freeze says who holds a knob still.
type Freeze struct {
	Knob string `json:"knob"`
	Who  string `json:"who,omitempty"`
	At   Time   `json:"at_ms"`
	Why  string `json:"why"`
	From string `json:"from,omitempty"`
}

// RolloutStart begins to change a scope step by step. The first step is taken
// at once. Steps are counts ("1"), shares ("5%") and last "all"; a share is
// rounded down, but never to nobody.
type RolloutStart struct {
	Changes []Assign `json:"changes"`
	Steps   []string `json:"steps"`
	SoakMS  int64    `json:"soak_ms"` // between steps and after the last
	Guard   string   `json:"guard,omitempty"`
	ForMS   int64    `json:"for_ms,omitempty"`
	IfRev   *uint64  `json:"if_rev,omitempty"`
	// Intended keeps the rollout running although it hurts users.
	Intended bool `json:"intended,omitempty"`
	// Tokens change when the rollout is done; see Txn.
	Tokens []TokenSet `json:"tokens,omitempty"`
}

// Compound reports whether the rollout does more than set knobs in one scope.
func (r *RolloutStart) Compound() bool {
	return len(r.Tokens) > 0 || slices.ContainsFunc(r.Changes, func(a Assign) bool { return a.Unset || a.Lasting || a.Scope != r.Changes[0].Scope })
}

// RolloutMove advances a rollout or ends it.
type RolloutMove struct {
	Rollout string `json:"rollout"`
	// Step is the number of the step to take, from 0: one more than the
	// current. One past the last makes the values those of the scope.
	Step int `json:"step,omitempty"`
	// Force advances before the soak time is over.
	Force bool `json:"force,omitempty"`
	// Node and Figures say where and how a guard broke.
	Node    string `json:"node,omitempty"`
	Figures string `json:"figures,omitempty"`
}

// Phase is where a rollout stands.
type Phase string

// The phases.
const (
	PhaseRunning Phase = "running"
	PhaseDone    Phase = "done"    // the values are those of the scope
	PhaseAborted Phase = "aborted" // by a person
	PhaseBroke   Phase = "broke"   // by its guard
	PhaseExpired Phase = "expired" // its deadline came first
)

// Rollout is one plan and how far it has come.
type Rollout struct {
	ID       string            `json:"id"`
	Phase    Phase             `json:"phase"`
	Scope    Scope             `json:"scope"`
	Values   map[string]string `json:"values"` // by knob
	Steps    []string          `json:"steps"`
	Step     int               `json:"step"`
	Nodes    []string          `json:"nodes,omitempty"` // reached so far, in order of choice
	All      bool              `json:"all,omitempty"`   // reached the whole scope, whoever joins
	Of       int               `json:"of"`              // nodes in scope when the step was taken
	SoakMS   int64             `json:"soak_ms"`
	Guard    string            `json:"guard,omitempty"`
	Deadline Time              `json:"deadline_ms,omitempty"`
	Revision uint64            `json:"revision"` // of the start
	StepAt   Time              `json:"step_at_ms"`
	Started  Time              `json:"started_ms"`
	Who      string            `json:"who,omitempty"`
	Why      string            `json:"why,omitempty"`
	From     string            `json:"from,omitempty"`
	EndedBy  string            `json:"ended_by,omitempty"`
	EndWhy   string            `json:"end_why,omitempty"`
	EndedAt  Time              `json:"ended_ms,omitempty"`
	Intended bool              `json:"intended,omitempty"` // see RolloutStart

	// A compound rollout has the scope Fleet, and Values has only the first change of each knob.
	Changes []Assign   `json:"changes,omitempty"`
	Tokens  []TokenSet `json:"tokens,omitempty"`
}

// Assignments returns the changes of any rollout.
func (r *Rollout) Assignments() (all []Assign) {
	if r.Changes != nil {
		return r.Changes
	}
	for _, knob := range slices.Sorted(maps.Keys(r.Values)) {
		all = append(all, Assign{Knob: knob, Scope: r.Scope, Value: r.Values[knob]})
	}
	return all
}

// WhyUntried begins the EndWhy of a rollout that the keepers abort because its nodes have left or have no users.
const WhyUntried = "no user has tried the change for the soak time"

// EndedUntried reports whether the keepers have aborted the rollout for that reason. Another rollout of the same
// values begins on nodes of its own choice, so it may succeed.
func (r *Rollout) EndedUntried() bool {
	return r.Phase == PhaseAborted && strings.HasPrefix(r.EndWhy, WhyUntried)
}

// SoakedAt is when the current step may be followed by the next.
func (r *Rollout) SoakedAt() Time { return r.StepAt + Time(r.SoakMS) }

// StepIsEmpty reports whether the earlier steps had already reached as many nodes as the current step.
func (r *Rollout) StepIsEmpty() bool {
	size := func(step string) int {
		n, _ := StepSize(step, r.Of) // the keepers have accepted the step
		return min(n, r.Of)
	}
	return r.Of > 0 && slices.ContainsFunc(r.Steps[:r.Step], func(earlier string) bool { return size(earlier) >= size(r.Steps[r.Step]) })
}

// Kind says what happened.
type Kind string

// The kinds. Those of the first block change what nodes hold.
const (
	KindSet           Kind = "set"
	KindUnset         Kind = "unset"
	KindExpired       Kind = "expired"
	KindRollback      Kind = "rollback"
	KindRolloutStep   Kind = "rollout_step"
	KindRolloutDone   Kind = "rollout_done"
	KindRolloutAbort  Kind = "rollout_abort"
	KindRolloutBroke  Kind = "rollout_broke"
	KindRolloutExpire Kind = "rollout_expired"

	KindFreeze       Kind = "freeze"
	KindThaw         Kind = "thaw"
	KindNodeJoined   Kind = "node_joined"
	KindNodeLeft     Kind = "node_left"
	KindNodeDead     Kind = "node_dead"
	KindNodeAlive    Kind = "node_alive"
	KindNodeHealth   Kind = "node_health"
	KindNodeNacked   Kind = "node_nacked"
	KindTokenAdded   Kind = "token_added"
	KindTokenRemoved Kind = "token_removed"
	KindLimits       Kind = "limits"
	KindTrust        Kind = "trust"     // a host, a join token, or a phase of a rotation; Value describes it
	KindPlacement    Kind = "placement" // a shard, or a step of the move of a prefix; Value describes it
	KindRestored     Kind = "restored"  // a backup; what it changed has events of its own
)

// Event is one thing that changed. All events of one command share a revision.
type Event struct {
	Revision uint64 `json:"revision"`
	Kind     Kind   `json:"kind"`
	At       Time   `json:"at_ms"`
	Knob     string `json:"knob,omitempty"`
	Scope    Scope  `json:"scope,omitempty"`
	Old      string `json:"old,omitempty"`
	Value    string `json:"value,omitempty"` // now; also a node's health, a nack's reason
	Deadline Time   `json:"deadline_ms,omitempty"`
	Node     string `json:"node,omitempty"`
	Rollout  string `json:"rollout,omitempty"`
	// Nodes are those that gain or lose a canary value; All adds everyone
	// in the rollout's scope, which Scope then names.
	Nodes []string `json:"nodes,omitempty"`
	All   bool     `json:"all,omitempty"`
	Who   string   `json:"who,omitempty"`
	Why   string   `json:"why,omitempty"`
}

// ChangesValues tells whether nodes may hold something else after the event.
func (e *Event) ChangesValues() bool {
	switch e.Kind {
	case KindSet, KindUnset, KindExpired, KindRollback, KindRolloutStep,
		KindRolloutDone, KindRolloutAbort, KindRolloutBroke, KindRolloutExpire:
		return true
	}
	return false
}

// ChangesTokens tells whether other tokens may let their bearers in after the
// event.
func (e *Event) ChangesTokens() bool {
	return e.Kind == KindTokenAdded || e.Kind == KindTokenRemoved || e.Kind == KindRestored
}

// Touches tells whether the event may change what a node with this id and
// these labels holds.
func (e *Event) Touches(id string, labels map[string]string) bool {
	if !e.ChangesValues() {
		return false
	}
	return (e.Rollout == "" || e.All) && e.Scope.Covers(id, labels) || slices.Contains(e.Nodes, id)
}
