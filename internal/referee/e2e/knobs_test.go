//go:build e2e && long

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	harmMin = 0.05 // more of the users lose messages or get them late
	soak    = 40 * time.Second
	grace   = 5 * time.Second // for messages that are on their way at the end of a period
)

func mixedWorkload() workload {
	return workload{seed: *firstSeed, nodes: 1, users: 150, roomSize: 15, rate: 15, roomRate: 2, stored: 0.2, mixed: true}
}

type setting struct{ knob, value string }

// extremes returns both ends of the range of every knob that needs no restart, apart from the defaults.
func extremes(t *testing.T) (all []setting) {
	w := &world{workload: workload{nodes: 1}, t: t, ctx: t.Context(), programs: programs(t), secret: make([]byte, 32)}
	copy(w.secret, strings.Repeat("x", 32))
	w.startNodes()
	knobs, err := w.fleet[0].api.Knobs(w.ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range knobs {
		ends := []string{k.Min, k.Max}
		if k.Type == "bool" {
			ends = []string{"off", "on"}
		} else if k.Type == "enum" {
			ends = slices.Clone(k.Values)
		}
		if i := slices.Index(ends, "NETWORK,…"); i >= 0 {
			ends[i] = "192.0.2.0/24" // which has none of the users
		}
		for _, value := range ends {
			if value != "" && value != k.Default && k.Acts != "restart" && !strings.HasPrefix(k.Name, "app.chat.") && !strings.HasPrefix(k.Name, "app.admin.") {
				all = append(all, setting{k.Name, value})
			}
		}
	}
	return all
}

// trial is what one setting did to the clients, and what a rollout without a guard made of it.
type trial struct {
	setting
	refused bool    // the keepers or the node do not take the value, or not in a rollout
	stopped bool    // at the first step
	hurt    float64 // by how much the share of hurt users has grown
}

func (t *trial) harmful() bool { return t.hurt >= harmMin }

func rollOut(t *testing.T, s setting) *trial {
	w, result := newWorld(t, mixedWorkload()), &trial{setting: s}
	// Slow readers are late anyway, and by how much depends on chance.
	quick := slices.DeleteFunc(slices.Clone(w.phones), func(p *phone) bool { return p.get().readPause > 0 })
	pause(w.ctx, 4*time.Second)
	start := time.Now()
	pause(w.ctx, soak-grace)
	changed := time.Now()
	out, status := w.ctl("knob", "set", s.knob, s.value, "--plan", "1,all", "--soak", "10m", "--no-wait")
	if status != 0 {
		t.Logf("%s", out)
		result.refused = true
		return result
	}
	before := w.records.hurt(start, changed.Add(-pushdapi.Timely), quick)
	pause(w.ctx, soak)
	var rollouts []keeperapi.Rollout
	w.ask(&rollouts, "knob", "rollout", "list")
	if len(rollouts) == 1 && rollouts[0].Phase != keeperapi.PhaseRunning {
		t.Logf("%s", rollouts[0].EndWhy)
		result.stopped, changed = true, time.Now()
		w.ctl("knob", "set", s.knob, s.value)
		pause(w.ctx, soak)
	}
	pause(w.ctx, grace)
	after := w.records.hurt(changed, changed.Add(soak-grace), quick)
	result.hurt = float64(len(after)-len(before)) / float64(len(quick))
	return result
}

var verdictLine = regexp.MustCompile(`(?m)^(PASS|FAIL|TRADE-OFF|INCONCLUSIVE|STOPPED|NOT TESTED|pushctl:).*(\n  .*)*`)

// experiment returns the verdict of pushctl tee run, and whether that reports harm or that it cannot judge the knob.
func experiment(t *testing.T, s setting) (verdict string, warns bool) {
	w := newWorld(t, mixedWorkload())
	pause(w.ctx, 5*time.Second)
	out, status := w.ctl("tee", "run", "--from", w.fleet[0].AdminSocket(), "--set", s.knob+"="+s.value, "--for", "70s", "--report", "none",
		"--allow", "cpu", "--allow", "p99", "--allow", "driver")
	verdict = strings.Join(strings.Fields(string(verdictLine.Find(out))), " ")
	cannot := regexp.MustCompile(`(?i)cannot (test|exercise|judge)|not tested`).Match(out)
	return verdict, status == 1 && strings.HasPrefix(verdict, "FAIL") || status != 0 && cannot
}

func TestScoreOfRolloutsAndExperiments(t *testing.T) {
	programs(t)
	settings := extremes(t)
	name := func(s setting) string { return s.knob + "=" + s.value }
	var names []string
	for _, s := range settings {
		names = append(names, name(s))
	}
	var mu sync.Mutex
	var harmful []setting
	var tried, refused, missed, needless, experiments, passed int
	inParallel(t, *atOnce, names, func(t *testing.T, i int) {
		result := rollOut(t, settings[i])
		mu.Lock()
		defer mu.Unlock()
		tried++
		switch {
		case result.refused:
			refused++
		case result.harmful():
			harmful = append(harmful, settings[i])
			t.Logf("harmful: %+v", *result)
			if !result.stopped {
				missed++
			}
		case result.stopped:
			t.Logf("stopped needlessly: %+v", *result)
			needless++
		}
	})
	names = nil
	for _, s := range harmful {
		names = append(names, "experiment "+name(s))
	}
	inParallel(t, max(1, *atOnce/2), names, func(t *testing.T, i int) {
		verdict, warns := experiment(t, harmful[i])
		t.Logf("warns %v: %s", warns, verdict)
		mu.Lock()
		defer mu.Unlock()
		experiments++
		if !warns {
			passed++
		}
	})
	t.Logf("score: of %d settings, %d are refused and %d harm the clients; %d harmless rollouts are stopped",
		tried, refused, len(harmful), needless)
	score(t, "harmful settings are undone at the first step", len(harmful)-missed, len(harmful), 0.85, 1)
	score(t, "make the experiment warn", experiments-passed, experiments, 0.85, 1)
}
