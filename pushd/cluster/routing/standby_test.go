package routing

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// holdingNode has logs at the position 1000, and each message adds 1.
type holdingNode struct {
	*simNode
	limits *HoldLimits
}

func (h holdingNode) HoldLimits() HoldLimits          { return *h.limits }
func (holdingNode) Identify([]byte) (step, id uint64) { return 1, 0 }

func (h holdingNode) ReadLog(t Ticket, _ bool, _ string, copied *LogCopy) {
	h.later(func() { h.ReplayRead(t, copied.EndAt(LogPosition{Sum: 1000})) })
}

func newHoldingWorld(t *testing.T, nodes int) (*world, *HoldLimits) {
	w := newWorld(t, 1, nodes)
	limits := &HoldLimits{TTL: 10 * time.Second, UserMessages: 32, GroupMessages: 1000, Bytes: 1 << 20, PositionTTL: 5 * time.Minute, PositionBytes: 1 << 20, CopyBytes: 1 << 20}
	for _, n := range w.nodes {
		n.SetHolding(holdingNode{n, limits})
	}
	w.run(2 * silence)
	return w, limits
}

// protect connects a client, and returns the standby of its log.
func protect(t *testing.T, n *simNode, name partition.Name) *simNode {
	t.Helper()
	n.connect(name)
	n.w.run(50 * time.Millisecond)
	n.do(func() { n.Offer(name, "") })
	n.w.run(2 * TickEvery)
	for _, other := range n.w.nodes {
		if other != n && other.self.Name == n.StandbyOf(name) && other.Held(name, n.self.Epoch).Heads != nil {
			return other
		}
	}
	t.Fatal("no other node holds the log")
	return nil
}

func TestFailedStandbyIsNoMissingRecipient(t *testing.T) {
	w, _ := newHoldingWorld(t, 3)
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
	if held := standby.Held(name, ""); held.Heads != nil {
		t.Errorf("the former standby has kept a log that lacks a message: %+v", held)
	}
}

func TestStandbyKeepsAPositionUntilAMessageHasExpired(t *testing.T) {
	w, limits := newHoldingWorld(t, 3)
	n := w.nodes[0]
	end := func(name partition.Name, sum uint64) *simNode {
		standby := protect(t, n, name)
		n.do(func() { n.EndOffer(name, LogPosition{Sum: sum}) })
		w.run(2 * time.Second)
		return standby
	}
	has := func(standby *simNode, name partition.Name) bool { return standby.Held(name, "").Heads != nil }
	quiet, missed, differs := end(user(1), 1000), end(user(2), 1000), end(user(3), 1001)
	n.send(user(2), 0)
	w.run(time.Second)
	if held := missed.Held(user(2), ""); len(held.Messages) != 1 || held.Heads[0] != 1001 || has(differs, user(3)) {
		t.Errorf("the standby has %+v", held)
	}
	w.run(2 * limits.TTL)
	if !has(quiet, user(1)) || has(missed, user(2)) {
		t.Errorf("kept without a message: %t, after one: %t", has(quiet, user(1)), has(missed, user(2)))
	}
	w.run(limits.PositionTTL)
	for _, each := range w.nodes {
		if s := each.Stats(); s.HeldLogs != 0 || s.HeldBytes != 0 {
			t.Errorf("%d logs with %d bytes are left", s.HeldLogs, s.HeldBytes)
		}
	}
}

func TestBusyGroupDoesNotEmptyTheHeldLogOfAQuietOne(t *testing.T) {
	w, limits := newHoldingWorld(t, 2)
	limits.Bytes = 4 << 10
	n := w.nodes[0]
	standby := protect(t, n, channel(1))
	protect(t, n, channel(2))
	n.send(channel(1), 0)
	for range 500 {
		n.send(channel(2), 0)
	}
	w.run(time.Second)
	quiet, busy := standby.Held(channel(1), ""), standby.Held(channel(2), "")
	if len(quiet.Messages) != 1 || busy.Heads[0] != 1500 || len(busy.Messages) == 0 || standby.gateway.held.bytes > limits.Bytes {
		t.Errorf("the logs have %d and %d messages, and %d bytes", len(quiet.Messages), len(busy.Messages), standby.gateway.held.bytes)
	}
}

func TestStandbyOfAPinnedNameIsInItsRegion(t *testing.T) {
	w, _ := newHoldingWorld(t, 3)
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
	w, limits := newHoldingWorld(t, 3)
	n, name := w.nodes[0], user(1)
	standby := protect(t, n, name)
	n.do(func() { n.EndOffer(name, LogPosition{Sum: 1000}) })
	w.run(2 * time.Second)
	n.send(name, 0)
	w.run(time.Second)

	var done func() bool
	standby.do(func() {
		standby.SetOwning(false)
		done = standby.PassOn()
	})
	passed := false
	for range 100 {
		standby.do(func() {
			standby.OffersDue() // it has no logs of its own
			passed = passed || done()
		})
		w.run(50 * time.Millisecond)
	}
	holders := func() (count int) {
		for _, other := range w.nodes {
			if held := other.Held(name, n.self.Epoch); other != standby && held.Heads != nil {
				count++
				if len(held.Messages) != 1 || held.Heads[0] != 1001 {
					t.Errorf("the next standby has %+v", held)
				}
			}
		}
		return count
	}
	if !passed || holders() != 1 {
		t.Fatalf("passed: %t, holders: %d", passed, holders())
	}
	w.run(limits.TTL)
	if holders() != 0 {
		t.Error("the position has outlived the message that its client lacks")
	}
}

func TestNewStandbyGetsItsOffersSoonAfterManyChangesOfMembers(t *testing.T) {
	w, _ := newHoldingWorld(t, 3)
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
