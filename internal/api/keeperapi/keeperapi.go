// Package keeperapi holds the types that keepers, nodes and pushctl exchange:
// knob values by scope, nodes, transactions, rollouts, events and refusals. A
// type is written once here, whether it travels in a request, a replicated
// command or a stream.
package keeperapi

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Time is milliseconds since 1970 UTC; 0 means none. A plain number has one
// form, which a replicated state needs, and a leap of the wall clock shows.
type Time int64

// TimeMax is the last moment of the year 9999, the largest Time accepted.
const TimeMax Time = 253402300799999

// TimeOf rounds t down to milliseconds.
func TimeOf(t time.Time) Time { return Time(t.UnixMilli()) }

// Go returns t in UTC, the zero time for 0.
func (t Time) Go() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(t)).UTC()
}

// Layer is the precedence of a scope, the later the stronger.
type Layer string

// The layers, weakest first.
const (
	LayerDefault Layer = "default" // nobody set anything: what the node declares
	LayerFleet   Layer = "fleet"
	LayerGroup   Layer = "group"
	LayerNode    Layer = "node"
	LayerCanary  Layer = "canary"
)

// Scope says whom a value is for: "fleet", a label as in "app=shop", or one
// node as in "node=gw-3". In events and answers also a rollout's nodes, as in
// "canary=ro419". A node therefore has no label called node or canary.
type Scope string

// Fleet is the scope of every node.
const Fleet Scope = "fleet"

// NodeScope is the scope of one node.
func NodeScope(id string) Scope { return Scope("node=" + id) }

// CanaryScope is the scope of the nodes that a rollout has reached.
func CanaryScope(rollout string) Scope { return Scope("canary=" + rollout) }

// Label splits a scope other than Fleet: app and shop, or node and gw-3.
func (s Scope) Label() (name, value string) {
	name, value, _ = strings.Cut(string(s), "=")
	return name, value
}

// Layer returns where the scope stands; a scope that is no scope is a group.
func (s Scope) Layer() Layer {
	if s == Fleet {
		return LayerFleet
	}
	switch name, _ := s.Label(); name {
	case "node":
		return LayerNode
	case "canary":
		return LayerCanary
	}
	return LayerGroup
}

// Covers tells whether a node with this id and these labels is in the scope. A
// canary scope covers nobody by itself: only the rollout knows its nodes.
func (s Scope) Covers(id string, labels map[string]string) bool {
	switch s.Layer() {
	case LayerFleet:
		return true
	case LayerNode:
		return s == NodeScope(id)
	case LayerCanary:
		return false
	}
	name, value := s.Label()
	have, ok := labels[name]
	return ok && have == value
}

// Above tells whether what l says hides what other says.
func (l Layer) Above(other Layer) bool { return l.rank() > other.rank() }

func (l Layer) rank() int {
	switch l {
	case LayerFleet:
		return 1
	case LayerGroup:
		return 2
	case LayerNode:
		return 3
	case LayerCanary:
		return 4
	}
	return 0
}

// Decl is one knob as a node declares it. The texts are forms that a set takes.
type Decl struct {
	Name    string   `json:"name"`
	Type    string   `json:"type"` // int, bytes, duration, float, bool, enum
	Unit    string   `json:"unit,omitempty"`
	Help    string   `json:"help,omitempty"`
	Default string   `json:"default"`
	Min     string   `json:"min,omitempty"` // neither for bool and enum
	Max     string   `json:"max,omitempty"`
	Values  []string `json:"values,omitempty"` // of bool and enum
	Risk    string   `json:"risk,omitempty"`   // low, medium, high
	Acts    string   `json:"acts,omitempty"`   // live, new connections, restart
}

// DeclOf returns the declaration of a knob whose default is its present value.
func DeclOf(s knob.State) Decl {
	return Decl{Name: s.Name, Type: s.Type, Unit: s.Unit, Help: s.Help,
		Default: s.Value, Min: s.Min, Max: s.Max, Values: s.Values, Risk: s.Risk.String(), Acts: s.Acts.String()}
}

// Canonical returns a value in the form that nodes print and keepers store.
func (d *Decl) Canonical(text string) (string, error) {
	return knob.Canonical(knob.State{Name: d.Name, Type: d.Type, Unit: d.Unit, Default: d.Default, Min: d.Min, Max: d.Max, Values: d.Values}, text)
}

// List tells whether the knob takes several items, which only nodes can judge. It is
// declared as an enum of none and a form such as "NETWORK,…".
func (d *Decl) List() bool { return len(d.Values) == 2 && strings.HasSuffix(d.Values[1], ",…") }

// Schema is all that one build of pushd declares, sorted by name.
type Schema []Decl

// Sort orders the schema by name, the form that is hashed and kept.
func (s Schema) Sort() {
	slices.SortFunc(s, func(a, b Decl) int { return strings.Compare(a.Name, b.Name) })
}

// Hash names the schema by its content: 32 hexadecimal digits. A node sends
// the hash always and the schema only when asked.
func (s Schema) Hash() string {
	sorted := slices.Clone(s)
	sorted.Sort()
	text, err := json.Marshal(sorted)
	if err != nil { // strings and slices of them always encode
		panic(err)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// Limits bound what keepers remember. They are part of the replicated state:
// members that forget at different times would not be the same.
type Limits struct {
	History  int   `json:"history_max"`  // changes remembered per knob
	Audit    int   `json:"audit_max"`    // lines
	IDs      int   `json:"ids_max"`      // idempotency keys with their results
	Events   int   `json:"events_max"`   // for watchers that resume
	Rollouts int   `json:"rollouts_max"` // ended ones remembered
	Nodes    int   `json:"nodes_max"`    //
	Values   int   `json:"values_max"`   // over all scopes
	Tokens   int   `json:"tokens_max"`   //
	ForgetMS int64 `json:"forget_ms"`    // a node dead for longer is forgotten
}

// DefaultLimits are those of a new fleet.
func DefaultLimits() Limits {
	return Limits{History: 100, Audit: 10_000, IDs: 4096, Events: 8192, Rollouts: 100,
		Nodes: 10_000, Values: 500_000, Tokens: 1000, ForgetMS: 7 * 24 * 3600 * 1000}
}

// Audit is one thing that somebody did.
type Audit struct {
	Revision uint64 `json:"revision"`
	At       Time   `json:"at_ms"`
	Who      string `json:"who,omitempty"`
	What     string `json:"what"`
	Why      string `json:"why,omitempty"`
	From     string `json:"from,omitempty"`
}
