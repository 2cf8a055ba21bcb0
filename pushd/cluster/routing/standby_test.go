package routing

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// holdingNode holds each offered name until it may have lost one of its messages.
type holdingNode struct{ *simNode }

func (h holdingNode) Offered(_ int, offers []Offer) {
	for _, o := range offers {
		h.later(func() { h.Hold(o.Name) })
	}
}

func (h holdingNode) LoseHeld(lost func(partition.Name) bool) {
	for _, names := range h.gateway.held.byPartition {
		for _, name := range names {
			if lost(name) {
				h.later(func() { h.Unsubscribe(name) })
			}
		}
	}
}

func (holdingNode) Abandon(int, func(partition.Name) bool) {}
func (holdingNode) Repeated([][]byte)                      {}
func (holdingNode) Copying() bool                          { return false }

func newHoldingWorld(t *testing.T, nodes int) *world {
	w := newWorld(t, 1, nodes)
	for _, n := range w.nodes {
		n.SetHolding(holdingNode{n})
	}
	w.run(2 * silence)
	return w
}

// protect connects a client, and returns the standby of its log.
func protect(t *testing.T, n *simNode, name partition.Name) *simNode {
	t.Helper()
	n.connect(name)
	n.w.run(50 * time.Millisecond)
	n.do(func() { n.Offer(Offer{Name: name}) })
	n.w.run(2 * TickEvery)
	for _, other := range n.w.nodes {
		if other != n && other.self.Name == n.StandbyOf(name) && other.gateway.held.has(name) {
			return other
		}
	}
	t.Fatal("no other node holds the log")
	return nil
}

func TestFailedStandbyIsNoMissingRecipient(t *testing.T) {
	w := newHoldingWorld(t, 3)
	n := w.nodes[0]
	name := ownedBy(n)
	standby := protect(t, n, name)
	for _, other := range w.nodes {
		w.cut(other, standby, true)
		w.cut(standby, other, true)
	}
	sent := n.send(name, 0)
	w.run(2 * silence)
	if sent.answerAt == 0 || sent.result&message.Unreachable != 0 {
		t.Errorf("the publisher was told %+v", sent)
	}
	if next := n.StandbyOf(name); next == "" || next == standby.self.Name {
		t.Errorf("the standby is %q", next)
	}
	for _, other := range w.nodes {
		w.cut(other, standby, false)
		w.cut(standby, other, false)
	}
	w.run(2 * silence)
	if standby.gateway.held.has(name) {
		t.Error("the former standby has not learned that its log lacks a message")
	}
}

func TestStandbyOfAPinnedNameIsInItsRegion(t *testing.T) {
	w := newHoldingWorld(t, 3)
	regions := []string{"us", "eu"}
	for i, n := range w.nodes {
		n.do(func() { n.SetRegions(regions[i/2], regions) })
	}
	w.announce(0)
	w.run(2 * silence)
	for i := range 20 {
		if us, eu := w.nodes[0].StandbyOf(user(i).In(0)), w.nodes[2].StandbyOf(user(i).In(1)); us != w.nodes[1].self.Name || eu != "" {
			t.Fatalf("the standbys are %q and %q", us, eu)
		}
	}
}

func TestStoppingStandbyPassesOnTheLogsThatOnlyItHolds(t *testing.T) {
	w := newHoldingWorld(t, 3)
	n, name := w.nodes[0], user(1)
	standby := protect(t, n, name)

	var done func() bool
	standby.do(func() {
		standby.SetOwning(false)
		done = standby.PassOn([]Offer{{Kind: OfferPass, Name: name}})
	})
	passed := false
	for range 100 {
		standby.do(func() {
			standby.OffersDue() // it has no logs of its own
			passed = passed || done()
		})
		w.run(50 * time.Millisecond)
	}
	holds := func(other *simNode) bool { return other != standby && other.gateway.held.has(name) }
	if !passed || !slices.ContainsFunc(w.nodes, holds) {
		t.Fatalf("passed: %t, but no other node holds the log", passed)
	}
}

func TestNewStandbyGetsItsOffersSoonAfterManyChangesOfMembers(t *testing.T) {
	w := newHoldingWorld(t, 3)
	n, other := w.nodes[0], w.nodes[1]
	name := ownedBy(other)
	for change := range 8 {
		n.do(func() { n.OffersDue() })
		other.do(func() { other.SetOwning(change%2 == 1) })
		w.run(silence)
		var due func(partition.Name) bool
		n.do(func() { due = n.OffersDue() })
		if change%2 == 0 && (due == nil || !due(name)) {
			t.Fatalf("after change %d, the log has not been offered to its new standby", change+1)
		}
	}
}
