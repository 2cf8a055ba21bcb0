//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
)

const (
	knobPing    = "heartbeat.interval"
	shortFor    = 8 * time.Second // a value is in force
	backWithin  = 2 * time.Second // after its deadline, a value has gone back
	serveWithin = time.Second     // from the start of pushd to the first client
)

// TestKeepersDead has every keeper killed while nodes hold a value with a
// deadline and one with a guard: both are kept by the nodes themselves. A node
// that is started then serves at once with what it held.
func TestKeepersDead(t *testing.T) {
	k := startKeepers(t, testlan.New(t), 3)
	c := k.client(testlan.Patience)
	nodes := startNodes(t, k, 3)
	must(t, c, set(keeperapi.Fleet, knobQueue, "512", knobBytes, "512KiB"))
	guarded := set(keeperapi.Fleet, knobBytes, "256KiB")
	guarded.Guard = "conns < 1"
	g := must(t, c, guarded)
	settled(t, nodes[1])
	short := set(keeperapi.Fleet, knobQueue, "99")
	short.ForMS = shortFor.Milliseconds()
	late := lateness(t)
	must(t, c, short)
	held, err := c.Held(t.Context(), "n1", keeperapi.Read{})
	if err != nil {
		t.Fatal(err)
	}
	deadline := held.Knobs[knobQueue].Deadline.Go()
	for _, m := range k.all {
		m.proc.Kill()
	}
	ok := all(nodes, knobQueue, "99") && all(nodes, knobBytes, "256KiB")
	if now := time.Now(); now.After(deadline) {
		t.Skipf("the machine is too slow: the keepers died %s after the deadline, which is %s long", now.Sub(deadline), shortFor)
	}
	if !ok {
		t.Fatal("the nodes do not hold the values")
	}

	t.Run("deadline", func(t *testing.T) { goesBack(t, nodes, deadline, late) })
	t.Run("guard", func(t *testing.T) { guardTrips(t, nodes) })
	t.Run("start", func(t *testing.T) { startsAlone(t, nodes[1]) })
	for i := range k.all {
		k.run(i)
	}
	k.leader()
	t.Run("afterwards", func(t *testing.T) {
		// What broke on one node is taken back from all as soon as it can be told.
		testlan.Eventually(t, "the guarded value is taken back", func() bool { return all(nodes, knobBytes, "512KiB") })
		h := last(t, c, knobBytes)
		if h.Kind != keeperapi.KindRollback || h.Who != "guard on n1" || h.Revision <= g.Revision {
			t.Errorf("history %+v", h)
		}
		testlan.Eventually(t, "the deadline is in the history", func() bool {
			h := last(t, c, knobQueue)
			return h.Kind == keeperapi.KindExpired && h.New != nil && h.New.Value == "512"
		})
		follow(t, c, 3)
	})
}

// goesBack: the node's own note of when says how late it was.
func goesBack(t *testing.T, nodes []*node, deadline time.Time, late func() time.Duration) {
	for _, n := range nodes {
		var k *pushdapi.Knob
		testlan.Eventually(t, n.id+" goes back", func() bool {
			k = n.knob(knobQueue)
			return k != nil && k.Value == "512"
		})
		after := k.At.Sub(deadline)
		t.Logf("%s went back %s after the deadline, the machine was up to %s late", n.id, after, late())
		if after < -100*time.Millisecond || after > backWithin+late() {
			t.Errorf("%s went back %s after the deadline, at most %s is allowed, and %s for the machine", n.id, after, backWithin, late())
		}
	}
}

// guardTrips: a client connects to one node, which its guard forbids.
func guardTrips(t *testing.T, nodes []*node) {
	client := testlan.Spawn(t, "n1", "pushctl", "listen", "alice", "--addr", "127.0.0.1:7400")
	defer client.Kill()
	testlan.Eventually(t, "the guard trips", func() bool {
		return nodes[0].holds(knobBytes, "512KiB") && nodes[0].drifts(knobBytes, keeperapi.DriftGuard)
	})
	if count(nodes[1:], knobBytes, "256KiB") != 2 {
		t.Errorf("other nodes went back too: %+v and %+v", nodes[1].knob(knobBytes), nodes[2].knob(knobBytes))
	}
	if f := nodes[0].state(); f == nil || f.Connected {
		t.Errorf("the node says %+v, and every keeper is dead", f)
	}
}

// startsAlone: with no keeper to ask, the last known good is in force and
// clients are served within a second. A busy machine gets more than one try.
func startsAlone(t *testing.T, n *node) {
	var took time.Duration
	for range 5 {
		n.proc.Kill()
		began := time.Now()
		n.run()
		testlan.Eventually(t, n.id+" serves", func() bool { return n.proc.Logged(`"msg":"serving"`) && n.state() != nil })
		took = time.Since(began)
		t.Logf("%s served after %s", n.id, took)
		if took <= serveWithin {
			break
		}
	}
	if share := testmachine.Pressure("cpu"); took > serveWithin && share < busyShare {
		t.Errorf("%s served after %s at best, want %s", n.id, took, serveWithin)
	} else if took > serveWithin {
		defer t.Skipf("%s served after %s at best, which says nothing: somebody waits for a processor %.0f %% of the time", n.id, took, share)
	}
	if !n.holds(knobBytes, "256KiB") || !n.holds(knobQueue, "512") {
		t.Errorf("%s does not hold what it held: %+v, %+v", n.id, n.knob(knobBytes), n.knob(knobQueue))
	}
	if s := n.knob(knobBytes); s != nil && !strings.HasPrefix(s.Source, "fleet r") {
		t.Errorf("%s says that its value is of %q", n.id, fmt.Sprint(s.Source))
	}
}
