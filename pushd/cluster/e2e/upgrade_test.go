package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testlan"
	"github.com/pushfleet/pushfleet/internal/testrelease"
)

// TestUpgradeFromLastRelease upgrades one node after the other under traffic, with one rollback, and
// judges every message.
func TestUpgradeFromLastRelease(t *testing.T) {
	install := func(n *node, program string) {
		if out, err := exec.Command("cp", program, n.program+".new").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if err := os.Rename(n.program+".new", n.program); err != nil {
			t.Fatal(err)
		}
	}
	old := filepath.Join(testrelease.Programs(t, testrelease.Last), "pushd")
	underTrafficOn(t, false, func(n *node) {
		n.program = filepath.Join(t.TempDir(), "pushd")
		install(n, old)
	}, func(c *crowd, check *publisher) {
		for step, i := range []int{0, 1, 0, 0, 2} {
			program := testlan.Program("pushd")
			if step == 2 {
				program = old
			}
			install(c.fleet.nodes[i], program)
			c.fleet.nodes[i].upgrade()
			c.fleet.healthy()
			c.whole(t)
			c.census(t, check)
			before := c.h.count()
			testlan.Eventually(t, "the publishers go on", func() bool { return c.h.count() > before+500 })
		}
		testlan.Eventually(t, "each node owns a third of the partitions", func() bool {
			return !slices.ContainsFunc(c.fleet.nodes, func(n *node) bool {
				s := n.stats()
				return s == nil || s.Partitions == nil || s.Partitions.Flooded > 0 || s.Partitions.Owned > s.Partitions.Total/3+1
			})
		})
	})
}

func (h *history) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.sent)
}
