package routing

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Each node is upgraded before its predecessor has its links back, or soon after.
func TestQuickRollingUpgradeCostsNothing(t *testing.T) {
	for seed := *simFirst; seed < *simFirst+max(1, seedCount()/8); seed++ {
		r := rand.New(rand.NewPCG(seed, 3))
		s, at := script{seed: seed, nodes: 2 + r.IntN(3), publishers: "all"}, time.Duration(0)
		for node := range s.nodes {
			s.faults = append(s.faults, fault{at: at, length: time.Duration(1+r.IntN(12)) * time.Second, kind: "upgrade", node: node})
			at += time.Duration(100+r.IntN(900)) * time.Millisecond
		}
		c := s.simulate(nil)
		for _, m := range c.messages {
			if !m.success {
				c.problem("%v has failed", m)
			}
		}
		if c.reached["gap"] || len(c.problems) > 0 {
			t.Errorf("gap: %t, problems: %q\n%v", c.reached["gap"], c.problems, s)
		}
	}
}
