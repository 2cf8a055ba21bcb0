package experiment

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/internal/guard"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/report"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

func TestExperimentStopsWhenTheVerdictIsCertain(t *testing.T) {
	f := func(cost, drops float64, want verdict.Result, wantRollout string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			p.withControl(true)
			p.shadow.cost, p.shadow.drops = func(*fakeNode) float64 { return cost }, drops
			r := p.run(t.Context())
			if took := r.End.Sub(r.Begin).Seconds(); r.Result != want || r.Stopped != nil || !r.Trials[0].Verdict.Certain || took > p.o.Plan.Total().Seconds()/4 || r.Rollout != wantRollout {
				t.Errorf("after %v s: %s: %s; stopped %+v, roll out %q", took, r.Result, r.Why, r.Stopped, r.Rollout)
			}
		})
	}
	const command = "pushctl knob set gc.percent 400 --plan 1,10%,all --guard 'drops.10s < 5/s && closed.10s < 5/s'"
	f(30e-6, 0, verdict.Fail, "")
	f(3e-6, 0, verdict.Pass, command)
	f(3e-6, 0.1, verdict.Fail, command) // a trade-off
}

func TestSweepRunsSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		control, second := p.withControl(true), newFakeNode("tried-2")
		second.conns, second.cost = 0, func(*fakeNode) float64 { return 3e-6 }
		p.o.More = []Shadow{{Node: second, Driver: newFakeDriver(), Temporary: true}}
		p.o.Set, p.o.Sweep = nil, []Setting{{"conns.max", "500"}, {"conns.max", "2000"}}
		r := p.run(t.Context())
		if control.sets != nil || p.shadow.value("conns.max") != "500" || second.value("conns.max") != "2000" || !strings.Contains(r.Rollout, "conns.max 2000") {
			t.Errorf("sets %q, %q and %q; roll out %q", control.sets, p.shadow.sets, second.sets, r.Rollout)
		}
	})
}

func TestGuardAllowsWhatTheExperimentPredicts(t *testing.T) {
	now := map[string]float64{"drops.10s": 20, "delivered.10s": 180, "closed.100s": 40, "cpu.10s": 12, "memory.bytes": 3e8, "wait.p99": 0.004}
	f := func(metric string, change, treatment float64, want string) {
		t.Helper()
		e := verdict.Effect{Metric: verdict.Metric{Name: metric}, Result: verdict.Worse, Change: change, Treatment: treatment}
		got := guardFor(&verdict.Verdict{Effects: []verdict.Effect{e}}, now)
		expr, err := guard.Parse(got)
		if err == nil {
			err = expr.CheckUnits(pushdapi.FigureDimension)
		}
		if err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	const usual = "drops.10s < 40/s && closed.10s < 80/s"
	f(verdict.Drops, 0.1, 0, "drops.10s < 80/s && closed.10s < 80/s")
	f(verdict.CPUPerMessage, 0.5, 0, usual+" && cpu.10s < 40%")
	f(verdict.MemoryPerConn, 0.5, 0, usual+" && memory.bytes < 900MB")
	f(verdict.QueueWait, 2, 0, usual+" && queued.10s < 800")
	f(verdict.DeliverP50, 400, 0.021, usual+" && wait.p50 < 50ms")
	f(verdict.DeliverP99, 1, 0.002, usual+" && wait.p99 < 8ms")
}

func TestRolloutWithoutKeepers(t *testing.T) {
	trial := &report.Trial{Set: []report.Knob{{Name: "groups.public", Value: "news:*"}}}
	got := rollout(trial, &pushdapi.Stats{Follow: pushdapi.Follow{Mode: "off"}}, "gw-1:7401")
	if want := "pushctl knob set groups.public 'news:*' --local --node gw-1:7401"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
