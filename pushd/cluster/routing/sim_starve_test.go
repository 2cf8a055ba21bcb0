package routing

import (
	"math/rand/v2"
	"testing"
	"time"
)

// All nodes stall again and again, for longer than their links wait, and some for longer than their leases. A node
// sends a gap if it cannot reach a member for isolationMax, but not again for each member or each return.
func TestShortageOfCPUCausesFewGaps(t *testing.T) {
	receivers, gaps := 0, 0
	for seed := *simFirst; seed < *simFirst+max(6, seedCount()/20); seed++ {
		r := rand.New(rand.NewPCG(seed, 5))
		f := fault{length: time.Duration(10+r.IntN(50)) * time.Second, kind: "starve", other: []int{4, 6, 12}[seed%3]}
		s := script{seed: 8*seed + 1, nodes: 3 + r.IntN(3), publishers: "all", faults: []fault{f}} // without broadcasts
		c := s.simulate(nil)
		if len(c.problems) > 0 {
			t.Errorf("%s\n%v", c.problems[0], s)
		}
		for _, m := range c.machines {
			receivers++
			gaps += len(m.run.receivers[0].gaps) // no message is for this receiver
		}
	}
	t.Logf("%d gaps for %d receivers without messages", gaps, receivers)
	if gaps > receivers {
		t.Error("that is more than one gap each")
	}
}
