//go:build integration

package member_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestGuardFailureThatArrivesAfterTheRolloutRollsItBack(t *testing.T) {
	const knob, guard = "queue.messages_max", "drops.10s < 5/s"
	_, c, nodes := fleet(t, 1, 2)
	a, err := c.StartRollout(t.Context(), rollout("256", guard, 0, "all"))
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the rollout is done", func() bool {
		return phaseOf(t, c, a.Rollout).Phase == keeperapi.PhaseDone && holding(nodes, "256") == 2
	})
	nodes[0].session.Say(keeperapi.NodeFrame{Broke: &keeperapi.Broke{Knobs: []string{knob}, Revision: phaseOf(t, c, a.Rollout).Revision,
		Rollout: a.Rollout, Guard: guard, Figures: "drops.10s 6.1/s, allowed < 5/s"}})
	eventually(t, "all nodes are back", func() bool { return holding(nodes, "") == 2 })
	h, err := c.History(t.Context(), knob, keeperapi.Read{})
	if err != nil || h.Changes[len(h.Changes)-1].Who != "guard on gw-1" {
		t.Errorf("history %+v, %v", h, err)
	}
}
