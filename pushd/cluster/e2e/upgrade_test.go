//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// install replaces the node's program file.
func (n *node) install(program string) {
	if out, err := exec.Command("cp", program, n.program+".new").CombinedOutput(); err != nil {
		n.t.Fatalf("%v: %s", err, out)
	}
	if err := os.Rename(n.program+".new", n.program); err != nil {
		n.t.Fatal(err)
	}
}

func TestUpgradeFromLastRelease(t *testing.T) {
	rollFleet(t, testrelease.Latest, []int{0, 1, 0, 0, 2})
}

// rollFleet starts three nodes of a release, and checks every message while it switches the nodes in the
// given order. Each switch upgrades a node to this build, or rolls an upgraded node back.
func rollFleet(t *testing.T, release string, order []int) {
	old := filepath.Join(testrelease.Programs(t, release), "pushd")
	underTrafficOf(t, false, func(flags []string) *fleet {
		return startFleetOn(t, 3, func(n *node) {
			testlan.NewDisk(t, n.state, "512m")
			n.program = filepath.Join(t.TempDir(), "pushd")
			n.install(old)
		}, slices.Concat(flags, []string{"--inbox", "3"})...)
	}, func(c *crowd, check *publisher) {
		var upgraded [3]bool
		for _, i := range order {
			program := testlan.Program("pushd")
			if upgraded[i] {
				program = old
			}
			c.fleet.nodes[i].install(program)
			c.fleet.nodes[i].upgrade()
			upgraded[i] = !upgraded[i]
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

// TestUpgradeCostsNoGap publishes through each node to a client on each node while all are upgraded.
func TestUpgradeCostsNoGap(t *testing.T) {
	f := startFleet(t, 3, patient...)
	ctx, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	for _, n := range f.nodes {
		testlan.Eventually(t, n.id+" has its share of the partitions", func() bool {
			s := n.stats()
			return s != nil && s.Partitions != nil && s.Partitions.Flooded == 0 && s.Partitions.Owned <= s.Partitions.Total/3+1
		})
	}
	for i, n := range f.nodes {
		client := n.connect(i, "")
		work.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				r, err := f.nodes[k%3].api.Send(t.Context(), pushdapi.Send{User: userName(i), ID: fmt.Sprint(k), Data: []byte("1")})
				if err != nil { // the process has changed before it took the message
					continue
				}
				if r.Delivered != 1 {
					t.Errorf("message %d to %s: %+v", k, n.id, r)
					return
				}
				for client.lines.Scan() && !strings.Contains(client.lines.Text(), fmt.Sprintf(`"id":"%d"`, k)) {
					if strings.Contains(client.lines.Text(), `"gap"`) {
						t.Errorf("the client of %s gets %s", n.id, client.lines.Text())
						return
					}
				}
			}
		})
	}
	for _, n := range f.nodes {
		n.upgrade()
		f.healthy()
	}
}
