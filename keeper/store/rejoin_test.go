//go:build integration

package store

import (
	"slices"
	"testing"
)

func TestRemovedMemberRejoins(t *testing.T) {
	t.Parallel()
	for _, removed := range []string{"while running", "before its stop", "while stopped"} {
		t.Run(removed, func(t *testing.T) {
			t.Parallel()
			c := newCluster3(t, newPipeNet())
			rejoin := func(cfg *Config) {
				cfg.Join, cfg.Rejoin = []string{c.address("k1"), c.address("k2"), c.address("k3")}, true
			}
			isVoter := func() bool {
				return slices.ContainsFunc(c.leader().Members(), func(m Member) bool { return m.ID == "k4" && m.Voter })
			}
			remove := func() {
				c.eventually("the removal", func() bool {
					_, listed := c.leader().member("k4")
					return !listed || c.leader().Remove(t.Context(), "k4") == nil
				})
			}
			c.start("k4", rejoin)
			c.eventually("the first vote", isVoter)
			c.write("a")
			switch removed {
			case "while running":
				remove()
			case "before its stop":
				remove()
				c.kill("k4")
			case "while stopped":
				c.kill("k4")
				remove()
			}
			c.write("b")
			if removed != "while running" {
				c.start("k4", rejoin)
			}
			c.eventually("the second vote", isVoter)
			c.agree("a", "b")
		})
	}
}
