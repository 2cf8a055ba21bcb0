package nodes

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

func TestDecide(t *testing.T) {
	const soak = 10_000
	ro := keeperapi.Rollout{ID: "ro7", Steps: []string{"1", "50%", "all"}, Step: 1, StepAt: 1000, SoakMS: soak}
	all := ro
	all.Step, all.All = 2, true
	ok := reached{id: "a", connected: true, applied: true}
	f := func(what string, r keeperapi.Rollout, now keeperapi.Time, want verdict, nodes ...reached) {
		t.Helper()
		if got := decide(look{now: now, rollout: r, reached: nodes}); got != want {
			t.Errorf("%s: %+v, want %+v", what, got, want)
		}
	}
	none := verdict{step: -1}
	f("still soaking", ro, 10_999, none, ok)
	f("soaked", ro, 11_000, verdict{step: 2}, ok)
	f("after the last step it is done", all, 11_000, verdict{step: 3}, ok)
	f("a node has not applied it", ro, 11_000, none, ok, reached{id: "b", connected: true})
	f("nor has one that is cut off", ro, 11_000, none, ok, reached{id: "b"})
	f("nor long after", ro, 11_000+LateMax, verdict{-1, "b", "has not applied the change 30 s after the soak time ended"}, ok, reached{id: "b", connected: true})
	f("a refusal ends it at once", ro, 1001, verdict{-1, "b", "rejected the change: no memory"}, ok, reached{id: "b", connected: true, nacked: "no memory"})
	f("so does a death", ro, 1001, verdict{-1, "b", "went down after the change"}, ok, reached{id: "b", dead: true, applied: true})
	f("once all are reached nodes come and go", all, 11_000, verdict{step: 3}, ok, reached{id: "b", dead: true}, reached{id: "c"})
	f("but a refusal still ends it", all, 1001, verdict{-1, "b", "rejected the change: no"}, reached{id: "b", connected: true, nacked: "no"})
}

func TestLookAgain(t *testing.T) {
	l := look{now: 5000, rollout: keeperapi.Rollout{StepAt: 1000, SoakMS: 10_000}}
	if l.wake() != 11_000 {
		t.Errorf("looks again at %d", l.wake())
	}
	l.now = 12_000
	if l.wake() != 11_000+LateMax {
		t.Errorf("looks again at %d", l.wake())
	}
}

func TestStepWithoutNewNodesDoesNotSoak(t *testing.T) {
	f := func(nodes, step, want int) {
		t.Helper()
		r := keeperapi.Rollout{Steps: []string{"1", "10%", "all"}, Step: step, Of: nodes, SoakMS: 60_000}
		if got := decide(look{now: 1, rollout: r}); got.step != want {
			t.Errorf("step %d with %d nodes: got %+v, want %d", step, nodes, got, want)
		}
	}
	f(1, 0, -1)
	f(1, 2, 3)
	f(3, 1, 2)
	f(3, 2, -1)
	f(30, 1, -1)
}

func TestLastingHarmEndsARolloutUnlessItIsIntended(t *testing.T) {
	f := func(intended bool, wantStep int, wantBroke string, unserved ...float64) {
		t.Helper()
		all := []keeperapi.Rollout{{ID: "ro1", Phase: keeperapi.PhaseRunning, Steps: []string{"1", "all"}, Nodes: []string{"a"}, Of: 2, SoakMS: 1000, Intended: intended}}
		var watched trials
		var got verdict
		for i, part := range unserved {
			l := look{now: 1 + keeperapi.Time(i)*harmLastsMS, rollout: all[0]}
			harms := []keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Part: part, Of: 100}}}
			watched.prune(all)
			watched.judge(&l, all, []keeperapi.Node{{ID: "a"}, {ID: "b"}}, map[string]Seen{"a": {Harms: harms}})
			got = decide(l)
		}
		if got.step != wantStep || got.broke != wantBroke {
			t.Errorf("with %v unserved users: got %+v", unserved, got)
		}
	}
	f(false, 1, "", 0, 0)
	f(false, -1, "", 0, 30)
	f(false, 1, "", 0, 30, 0)
	f(false, -1, "a", 0, 30, 30)
	f(false, 1, "", 30, 30, 30)
	f(true, 1, "", 0, 30, 30)
}
