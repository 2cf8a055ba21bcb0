package routing

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// The new node does not know the gateway, and crashes before it can report that.
func TestNodeWithoutKeepersNoticesAnUnknownNode(t *testing.T) {
	w := newWorld(t, 1, 3)
	gateway := w.nodes[2]
	c, bystander := gateway.connect(user(1)), w.nodes[0].connect(user(2))
	formerlyOwned := ownedBy(gateway)
	gateway.keeperless = true
	listed := []*simNode{w.nodes[0], w.nodes[1], w.add()}
	listed[2].learn(listed)
	for _, n := range listed[:2] {
		n.view.Restore([]keeperapi.Peer{{ID: gateway.name}}, nil)
		n.view.SetList(keeperapi.Peers{})
		n.learn(w.nodes)
	}
	w.run(time.Second / 2)
	m := gateway.send(formerlyOwned, 0)
	listed[2].dead = true
	w.run(3 * silence)
	if c.gapAt == 0 || bystander.gapAt != 0 || m.result&message.Unreachable == 0 {
		t.Errorf("client %+v, bystander %+v, message %+v", c, bystander, m)
	}
}

// The region reports the user as absent, and crashes before it can correct that.
func TestGapForANamePinnedToALostRegion(t *testing.T) {
	w := newWorld(t, 1, 3)
	gateway, remote, regions := w.nodes[0], w.nodes[2], []string{"us", "eu"}
	for i, n := range w.nodes {
		n.do(func() { n.SetRegions(regions[i/2], regions) })
	}
	w.announce(0)
	earlier := gateway.connect(user(1).In(1))
	w.run(2 * silence)
	remote.isolated = true
	w.run(2 * silence)
	pinned, common := gateway.connect(user(2).In(1)), gateway.connect(user(3))
	w.run(time.Second)
	m := remote.send(pinned.name, 0)
	remote.dead = true
	w.remove(remote)
	w.run(time.Second)
	if m.result != 0 || pinned.gapAt == 0 || earlier.gapAt != 0 || common.gapAt != 0 {
		t.Errorf("message %+v, clients %+v, %+v, %+v", m, pinned, earlier, common)
	}
}

// The owner does not know of the subscriptions, and remembers only a few names for each partition.
func TestGapForSubscriptionsDuringAnOutage(t *testing.T) {
	f := func(targets int, wantNeighborGap bool) {
		t.Helper()
		w := newWorld(t, 1, 3)
		owner, gateway := w.nodes[0], w.nodes[2]
		name := ownedBy(owner)
		gateway.isolated = true
		w.run(2 * silence)
		addressed, neighbor := gateway.connect(name), gateway.connect(name-partition.Count)
		for i := range partition.Name(targets) {
			owner.send(name+i*partition.Count, 0)
		}
		gateway.isolated = false
		w.run(silence)
		if addressed.gapAt == 0 || (neighbor.gapAt != 0) != wantNeighborGap {
			t.Errorf("%d targets: addressed %+v, neighbor %+v", targets, addressed, neighbor)
		}
	}
	f(2, false)
	f(20, true)
}

func TestReopenedLinksCauseGapsOnlyForLostMessages(t *testing.T) {
	w := newWorld(t, 1, 3)
	entry, gateway := w.nodes[0], w.nodes[1]
	addressed, quiet := gateway.connect(user(1)), gateway.connect(user(2))
	entry.ExpectMembers(true)
	entry.send(ownedBy(entry), 0)
	w.run(time.Second)
	entry.learn(nil)
	w.run(time.Second)
	entry.send(addressed.name, 0)
	entry.learn(w.nodes)
	w.run(2 * silence)
	if addressed.gapAt == 0 || quiet.gapAt != 0 {
		t.Errorf("addressed %+v, quiet %+v", addressed, quiet)
	}
	w.checkAtRest()
}
