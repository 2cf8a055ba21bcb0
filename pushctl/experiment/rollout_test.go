package experiment

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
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
	const command = "pushctl knob set gc.percent 400 --plan 1,10%,all"
	f(30e-6, 0, verdict.Fail, "")
	f(3e-6, 0, verdict.Pass, command)
	f(3e-6, 0.1, verdict.Fail, "") // a loss is no trade-off
}

func TestUntilSureOutlastsACertainVerdict(t *testing.T) {
	f := func(untilSure bool) (took time.Duration, unsure bool) {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			p.withControl(true)
			p.o.UntilSure = untilSure
			r := p.run(t.Context())
			took = r.End.Sub(r.Begin)
			unsure = r.Trials[0].Verdict.HasUnsureCost() && took < p.o.Plan.Total()
		})
		return took, unsure
	}
	short, leftUnsure := f(false)
	long, stoppedUnsure := f(true)
	if !leftUnsure || stoppedUnsure || long <= short {
		t.Errorf("took %s and %s; stopped early with an unsure cost: %t and %t", short, long, leftUnsure, stoppedUnsure)
	}
}

func TestUntilSureSaysThatItsTimeRanOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.withControl(true)
		p.o.UntilSure = true
		p.o.Plan = NewPlan(20*time.Second, 0, 0, 1, true, 1)
		if notes := p.run(t.Context()).Notes; !strings.Contains(strings.Join(notes, " "), "before every cost was decided") {
			t.Errorf("notes %q", notes)
		}
	})
}

func TestSweepRunsSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		control, second := p.withControl(true), newFakeNode("tried-2")
		second.conns, second.cost = 0, func(*fakeNode) float64 { return 3e-6 }
		p.o.Amplify = 20 // to the whole traffic
		p.o.More = []Shadow{{Node: second, Driver: newFakeDriver(), Temporary: true}}
		p.o.Set, p.o.Sweep = nil, []Setting{{"conns.max", "500"}, {"conns.max", "2000"}}
		r := p.run(t.Context())
		if control.sets != nil || p.shadow.value("conns.max") != "500" || second.value("conns.max") != "2000" || !strings.Contains(r.Rollout, "conns.max 2000") {
			t.Errorf("sets %q, %q and %q; roll out %q", control.sets, p.shadow.sets, second.sets, r.Rollout)
		}
	})
}

func TestLossThatOnlyClientsSeeFailsTheExperiment(t *testing.T) {
	f := func(counts drive.Counts, received uint64, want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			p.withControl(true)
			p.shadow.cost = func(*fakeNode) float64 { return 3e-6 }
			p.driver.counts, p.driver.received = counts, received
			r := p.run(t.Context())
			if r.Result != verdict.Fail || r.Why != want || r.Stopped != nil || r.Rollout != "" {
				t.Errorf("%s: %s; stopped %+v, roll out %q", r.Result, r.Why, r.Stopped, r.Rollout)
			}
		})
	}
	f(drive.Counts{Failed: 50}, 0, "clients lose 100 % of their messages: their connections are refused")
	f(drive.Counts{Open: 10}, 200, "clients lose 80.0 % of their messages")
	f(drive.Counts{Open: 50, Lost: 9}, 900, "clients lose 10.0 % of their messages: their connections are closed")
	f(drive.Counts{Open: 50, Dropped: map[string]map[string]uint64{"publish": {drive.DropRefused: 99}}}, 500,
		"clients lose 50.0 % of their messages: publishes are refused")
}

func TestRolloutWithoutKeepers(t *testing.T) {
	trial := &report.Trial{Set: []report.Knob{{Name: "groups.public", Value: "news:*"}}}
	got := rollout(trial, &pushdapi.Stats{Follow: pushdapi.Follow{Mode: "off"}}, "gw-1:7401")
	if want := "pushctl knob set groups.public 'news:*' --local --node gw-1:7401"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
