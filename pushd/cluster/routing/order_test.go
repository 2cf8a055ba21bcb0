package routing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// checkOneOrder publishes through all nodes to groups with a member on each, and compares the members' orders.
func checkOneOrder(t *testing.T, w *world, change func()) {
	nodes := slices.Clone(w.nodes)
	var groups []partition.Name
	for i := range 32 {
		groups = append(groups, partition.NameOf(true, fmt.Append(nil, "g", i)))
		for _, n := range nodes {
			n.connect(groups[i])
		}
	}
	w.run(silence)
	change()
	for range 300 {
		for _, n := range nodes {
			for _, group := range groups {
				n.send(group, 0)
			}
		}
		w.run(15 * time.Millisecond)
	}
	w.run(3 * silence)
	for _, group := range groups {
		first := nodes[0].clients[group].got
		for _, n := range nodes {
			if got := n.clients[group].got; len(got) == 0 || !slices.Equal(got, first) {
				t.Fatalf("%s and %s have different orders of %d and %d messages", n.name, nodes[0].name, len(got), len(first))
			}
		}
	}
}

func unevenWorld(t *testing.T) *world {
	w := newWorld(t, 1, 3)
	for i, n := range w.nodes {
		n.latency = time.Duration(1+40*i) * time.Millisecond
	}
	return w
}

// On a busy machine, a new process runs for a moment before it learns of the members. All its partitions are then settled.
func TestOneOrderAtAnOwnerThatWasAlone(t *testing.T) {
	w := unevenWorld(t)
	checkOneOrder(t, w, func() {
		w.add()
		w.after(time.Second, func() { w.announce(500 * time.Millisecond) })
	})
}

func TestOneOrderWhileANodeIsSlowToMove(t *testing.T) {
	w := unevenWorld(t)
	owner := w.add()
	owner.do(func() { owner.SetOwning(false) })
	w.announce(0)
	w.run(silence)
	w.nodes = w.nodes[:3]
	checkOneOrder(t, w, func() {
		w.nodes = append(w.nodes, owner)
		owner.links[w.nodes[2]].latency = silence / 2 // so that node keeps using the old owners
		owner.do(func() { owner.SetOwning(true) })
	})
}
