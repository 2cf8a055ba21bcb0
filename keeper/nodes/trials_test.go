package nodes

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

func TestSecondAttemptIsComparedWithTheTimeBeforeTheFirst(t *testing.T) {
	var all trials
	var rollouts []keeperapi.Rollout
	start := func(id string) {
		rollouts = append(rollouts, keeperapi.Rollout{ID: id, Phase: keeperapi.PhaseRunning, Nodes: []string{"gw"}, Values: map[string]string{"conns.max": "1"}})
	}
	judge := func(now keeperapi.Time, hurt float64) canary.Verdict {
		l := look{now: now, rollout: rollouts[len(rollouts)-1]}
		harms := []keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Part: hurt, Of: 5}}}
		all.prune(rollouts)
		all.judge(&l, rollouts, []keeperapi.Node{{ID: "gw"}}, map[string]Seen{"gw": {Harms: harms}})
		return l.users
	}
	start("ro1")
	judge(1000, 0)
	judge(9000, 4)
	rollouts[0].Phase = keeperapi.PhaseBroke
	rollouts[0].EndedAt = 15_000
	start("ro2")
	if v := judge(16_000, 4); v.Harm != "" || !v.Obscured {
		t.Errorf("while the first harm may linger: %+v", v)
	}
	if v := judge(15_000+aftermathMS, 4); v.Harm == "" {
		t.Errorf("afterwards: %+v", v)
	}
}
