//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestFullDisk fills the disk of the member that leads until it cannot write
// its log, and the disk of a node until it cannot write what it holds. The
// fleet goes on, both say what is wrong, and both recover when there is room.
func TestFullDisk(t *testing.T) {
	k := newKeepers(t, testlan.New(t), 3)
	small := testlan.NewDisk(t, filepath.Join(k.all[0].dir, "state"), "20m") // one segment of the log has 16
	for i := range k.all {
		k.run(i)
	}
	k.leader()
	k.admit()
	c := k.client(testlan.Patience)
	nodes := startNodes(t, k, 2)
	must(t, c, set(keeperapi.Fleet, knobQueue, "512"))

	t.Run("member", func(t *testing.T) {
		lead(t, k, 0)
		for i := range 10 { // 2 MB each
			bigNode(t, c, i)
		}
		must(t, c, set(keeperapi.Fleet, knobQueue, "513"))
		testlan.Eventually(t, "all nodes hold it", func() bool { return all(nodes, knobQueue, "513") })
		k.leader(0) // another one than that without room
		testlan.Eventually(t, "the log says what is wrong", func() bool { return k.all[0].proc.Logged("no space left on device") })
		small.Grow("200m")
		if !k.all[0].proc.Running() {
			t.Logf("the member has ended:\n%s", k.all[0].proc.Tail(30))
			k.run(0)
		}
		testlan.Eventually(t, "the member is back", func() bool {
			s, l := k.status(0), k.status(1)
			return s != nil && l != nil && s.Revision >= l.Revision
		})
		k.leader()
	})
	t.Run("node", func(t *testing.T) { fullNode(t, k, c) })
}

// lead makes a member the leader.
func lead(t *testing.T, k *keepers, i int) {
	t.Helper()
	testlan.Eventually(t, k.all[i].id+" leads", func() bool {
		at := k.leader()
		if at == i {
			return true
		}
		ctx, cancel := context.WithTimeout(t.Context(), testlan.Patience)
		defer cancel()
		_ = k.all[at].local.Transfer(ctx, k.all[i].id) // tried again
		return false
	})
}

// bigNode has a node come that declares two megabytes of knobs, and go.
func bigNode(t testing.TB, c *keeperapi.Client, i int) {
	t.Helper()
	var s keeperapi.Schema
	for j := range 2000 {
		s = append(s, keeperapi.Decl{Name: fmt.Sprintf("big%d.knob%d_max", i, j), Type: "int", Default: "0", Min: "0", Max: "9",
			Acts: "live", Help: strings.Repeat("x", 1000)})
	}
	n := startFakeNode(t, c, "big", s)
	testlan.Eventually(t, "the big node is there", func() bool {
		all, err := c.Nodes(t.Context(), keeperapi.Read{})
		for j := range all {
			if err == nil && all[j].ID == "big" && all[j].Schema == s.Hash() {
				return true
			}
		}
		return false
	})
	n.stop()
}

// fullNode: a node that cannot write down a value does not take it, since it
// would lose it with the next start, and says so.
func fullNode(t *testing.T, k *keepers, c *keeperapi.Client) {
	n := newNode(t, k, "n9")
	testlan.NewDisk(t, n.dir, "1m")
	n.run()
	testlan.Eventually(t, "the node follows", func() bool { return n.holds(knobQueue, "513") })
	free := testlan.Fill(t, n.dir)
	r := set("node=n9", knobQueue, "514")
	a := must(t, c, r)
	if a.Applied == nil || len(a.Applied.Nacked) != 1 || !strings.Contains(a.Applied.Nacked[0].Reason, "check the free disk space") {
		t.Errorf("applied %+v", a.Applied)
	}
	if !n.holds(knobQueue, "513") || !n.drifts(knobQueue, keeperapi.DriftNacked) {
		t.Errorf("the node holds %+v", n.knob(knobQueue))
	}
	free()
	testlan.Eventually(t, "the node takes it when there is room", func() bool { return n.holds(knobQueue, "514") && !n.drifts(knobQueue, keeperapi.DriftNacked) })
}
