package routing

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func (w *world) checkAgreed() {
	w.t.Helper()
	for _, n := range w.nodes {
		if !n.Agreed() {
			w.t.Errorf("%s assumes that a member has another list", n.name)
		}
	}
}

func TestJoinNeedsNoStatusBetweenOldMembers(t *testing.T) {
	w := newWorld(t, 1, 20)
	w.run(10 * time.Second)
	old, joinedAt := w.nodes, w.now
	w.add()
	w.announce(20 * time.Millisecond)
	w.run(10 * time.Second)
	w.checkAtRest()
	for _, n := range old {
		for _, other := range old {
			if n.byName[other.name].statusAt >= joinedAt {
				t.Fatalf("%s has sent its status to %s", other.name, n.name)
			}
		}
	}
}

// One member loses its link to the new node, or drops that node, at any moment of the join.
func TestInterruptedJoinHidesNoDifference(t *testing.T) {
	for delay := time.Duration(0); delay < 120*time.Millisecond; delay += testsize.Pick[time.Duration](10, 40) * time.Millisecond {
		for _, drops := range []bool{false, true} {
			w := newWorld(t, 1, 16)
			w.run(10 * time.Second)
			old := w.nodes
			joined := w.add()
			joined.latency = 20 * time.Millisecond
			w.announce(0)
			w.run(delay)
			if drops {
				old[0].learn(old)
			} else {
				w.cut(old[0], joined, true)
			}
			w.run(2 * time.Second)
			for _, n := range old {
				for _, other := range old {
					if n != other && n.byName[other.name].digest != other.statuses.digest {
						t.Fatalf("after %v, drops %t: %s has a wrong digest for %s", delay, drops, n.name, other.name)
					}
				}
			}
		}
	}
}
