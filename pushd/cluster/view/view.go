// Package view is a node's membership state machine. It is the only place that decides which other nodes
// belong to the fleet, which of them are reachable, and whether this node is the one that has failed.
//
// Its inputs are the keepers' list, the events of the links, and refused connections. The links,
// routing, fleet-wide queries, the store and the readiness check read the result.
//
// The package has no goroutines, locks or I/O. A View is not safe for concurrent use.
//
// # Rules
//
//   - The fleet consists of the nodes that the keepers list, and former ones that still respond. Without keepers, no
//     node is dropped.
//   - A node is reachable if its link works. Each node probes the next responsive node by name, twice a second (less
//     often if link.silence_max is above 10 s), and asks all others to probe a node that is late.
//   - A node whose new process does not listen yet keeps its previous address, so its links stay open. After a
//     restart, that holds for 3 s.
//   - A dropped node can still have clients for an hour, unless it has stopped gracefully, its host refuses
//     connections or an operator has removed it.
//   - This node may have failed after a stall, after the keepers have dropped it, or without a majority. While a node
//     is missing, only direct links count towards the majority.
package view

import (
	"slices"
	"strings"
	"time"
)

// TickEvery is how often Tick must be called while the node has members.
const TickEvery = 250 * time.Millisecond

// Config has the dependencies of a View.
type Config struct {
	Self    string
	Now     func() time.Duration // monotonic, and larger than DroppedMax
	Silence func() time.Duration // after which a link fails
}

// View is what one node knows about the others.
type View struct {
	c        Config
	nodes    map[string]*node // the nodes of the fleet, and those that were dropped lately
	members  []*Member        // the nodes with a link, sorted by name
	keepers  keepers
	watch    watch
	standing standing
	ready    readiness

	successor    bool                     // see SetSuccessor
	earlierDrops map[string]time.Duration // see TakeEarlierDrop
}

// New returns a view without other nodes.
func New(c Config) *View { return &View{c: c, nodes: map[string]*node{}} }

// Link measures the responses of a member.
type Link interface {
	// Probe makes the link check that the member responds.
	Probe()
	// Waiting returns how long the link has been waiting for a response.
	Waiting() time.Duration
	// Detoured returns how long the link has been using a third node.
	Detoured() time.Duration
}

// Member is a node to which this node has a link. The zero value stands for this node.
type Member struct {
	name      string
	link      Link
	state     state
	left      bool
	suspected bool // Tick has reported that it is late
}

type state uint8

const (
	joining state = iota // the link has neither worked nor failed yet
	up
	down
)

// Down reports whether the link has failed or was removed.
func (m *Member) Down() bool { return m.state == down }

// Left reports whether the member has no clients any more, because it has stopped or was removed.
func (m *Member) Left() bool { return m.left }

// Unresponsive reports whether the member is down or late.
func (m *Member) Unresponsive() bool {
	return m.Down() || m.link != nil && m.link.Waiting() >= LateAfter
}

func (m *Member) reachable() bool { return m != nil && m.state == up && !m.left }

func (v *View) search(name string) (int, bool) {
	return slices.BinarySearchFunc(v.members, name, func(m *Member, name string) int { return strings.Compare(m.name, name) })
}

func (v *View) member(name string) *Member {
	if i, ok := v.search(name); ok {
		return v.members[i]
	}
	return nil
}

// Add reports a link to a node that has none.
func (v *View) Add(name string, link Link) *Member {
	m := &Member{name: name, link: link}
	i, _ := v.search(name)
	v.members = slices.Insert(v.members, i, m)
	return m
}

// Remove reports that a link is closed for good.
func (v *View) Remove(m *Member) {
	m.state, m.left = down, true
	v.members = slices.DeleteFunc(v.members, func(other *Member) bool { return other == m })
}

// LinkUp reports that a member responds.
func (v *View) LinkUp(m *Member) {
	m.state = up
	if n := v.nodes[m.name]; n != nil {
		n.running, n.refused = true, false
	}
}

// LinkDown reports that a link has failed.
func (v *View) LinkDown(m *Member) { m.state = down }

// SetLeft reports that a member has stopped gracefully, or has started again.
func (v *View) SetLeft(m *Member, left bool) { m.left = left }

// Reaches reports whether a node responds, directly or through a third node.
func (v *View) Reaches(name string) bool { return v.member(name).reachable() }

// Members returns the names of the members that have not left, sorted.
func (v *View) Members() (reachable, unreachable []string) {
	for _, m := range v.members {
		if m.reachable() {
			reachable = append(reachable, m.name)
		} else if !m.left {
			unreachable = append(unreachable, m.name)
		}
	}
	return reachable, unreachable
}

// Left reports whether a node has stopped gracefully.
func (v *View) Left(name string) bool {
	m := v.member(name)
	return m != nil && m.left
}
