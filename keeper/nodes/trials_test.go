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

func TestNewLeaderDoesNotTakeARolloutsHarmForUsual(t *testing.T) {
	f := func(hurtOnChanged, hurtElsewhere float64, wantHarm bool) {
		t.Helper()
		var all trials
		all.lead(8)
		r := keeperapi.Rollout{ID: "ro7", Revision: 7, Phase: keeperapi.PhaseRunning, Nodes: []string{"a"}}
		report := func(hurt float64) Seen {
			return Seen{Reported: true, Harms: []keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Part: hurt, Of: 100}, Usual: hurt / 100}}}
		}
		judge := func(seen map[string]Seen) look {
			l := look{now: 1000, rollout: r, reached: []reached{{id: "a", connected: true, applied: true}}}
			all.prune([]keeperapi.Rollout{r})
			all.judge(&l, nil, []keeperapi.Node{{ID: "a"}, {ID: "b"}}, seen)
			return l
		}
		if l := judge(map[string]Seen{"a": {}}); l.reached[0].applied {
			t.Error("the step can pass before the changed node has reported")
		}
		if l := judge(map[string]Seen{"a": report(hurtOnChanged), "b": report(hurtElsewhere)}); (l.users.Harm != "") != wantHarm {
			t.Errorf("%v and %v hurt users: %+v", hurtOnChanged, hurtElsewhere, l.users)
		}
	}
	f(40, 0, true)
	f(40, 40, false)
	f(0, 0, false)
}
