package fleet

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

func TestBlockRedrawsBelowWhatStands(t *testing.T) {
	var b strings.Builder
	bl := &block{w: &b, size: func() (int, int) { return 80, 24 }}
	if err := bl.draw([]string{"one", "two"}); err != nil {
		t.Fatal(err)
	}
	if got, want := b.String(), "\r\x1b[Kone\n\r\x1b[Ktwo\n\x1b[J"; got != want {
		t.Errorf("first: %q, want %q", got, want)
	}
	b.Reset()
	if err := bl.draw([]string{"1"}); err != nil {
		t.Fatal(err)
	}
	if got, want := b.String(), "\x1b[2A\r\x1b[K1\n\x1b[J"; got != want {
		t.Errorf("second: %q, want %q", got, want)
	}
	// A small terminal shows the latest lines, cut, so that going up is right.
	b.Reset()
	small := &block{w: &b, size: func() (int, int) { return 3, 3 }}
	if err := small.draw([]string{"first", "second", "third"}); err != nil {
		t.Fatal(err)
	}
	if got, want := b.String(), "\r\x1b[Kse…\n\r\x1b[Kth…\n\x1b[J"; got != want || small.tall != 2 {
		t.Errorf("small: %q, want %q; %d lines", got, want, small.tall)
	}
}

// TestFollowerRemembersSteps holds that steps keep their nodes and figures when
// the rollout itself only tells of the last.
func TestFollowerRemembersSteps(t *testing.T) {
	w := &follower{Fleet: &app.Fleet{Options: &app.Options{Env: app.Blank()}}}
	r := keeperapi.Rollout{ID: "ro1", Phase: keeperapi.PhaseRunning, Steps: []string{"1", "50%", "all"}, Of: 4, SoakMS: 60_000, Guard: "drops.10s < 5/s",
		Nodes: []string{"c"}}
	figures := func(node string, ok bool, text string) keeperapi.RolloutNode {
		return keeperapi.RolloutNode{Node: node, Applied: true, OK: ok, Figures: text}
	}
	w.note(&keeperapi.RolloutInfo{Rollout: r, NowMS: 61_000, Reached: []keeperapi.RolloutNode{figures("c", true, "drops.10s 0/s")}})
	r.Step, r.StepAt, r.Nodes = 1, 61_000, []string{"c", "a"}
	w.note(&keeperapi.RolloutInfo{Rollout: r, NowMS: 62_000, Reached: []keeperapi.RolloutNode{figures("c", true, "drops.10s 0/s"), {Node: "a"}}})
	if s := w.steps[1]; s.State != "1 of 2 applied" || s.Took != time.Second {
		t.Errorf("second step: %+v", s)
	}
	r.Step, r.StepAt, r.Nodes, r.All = 2, 122_000, nil, true
	r.Phase, r.EndedAt = keeperapi.PhaseBroke, 130_000
	w.note(&keeperapi.RolloutInfo{Rollout: r, NowMS: 500_000,
		Reached: []keeperapi.RolloutNode{figures("a", true, "drops.10s 1/s"), figures("b", false, "drops.10s 9/s"), figures("c", true, "drops.10s 2/s"), figures("d", true, "")}})
	f := func(i int, nodes, state, figures string, took time.Duration) {
		t.Helper()
		s := w.steps[i]
		if strings.Join(s.Nodes, " ") != nodes || s.State != state || s.Figures != figures || s.Took != took {
			t.Errorf("step %d: %+v", i, s)
		}
	}
	f(0, "c", "ok", "drops.10s 0/s", 61*time.Second)
	f(1, "a", "ok", "drops.10s 0/s", time.Minute)
	f(2, "b d", "broke", "drops.10s 9/s", 8*time.Second)
}

func TestExitOfChanges(t *testing.T) {
	f := func(err error, want int) {
		t.Helper()
		if got := app.ExitCode(err); got != want {
			t.Errorf("exit %d of %v, want %d", got, err, want)
		}
	}
	behind := &keeperapi.Answer{Applied: &keeperapi.Applied{Of: 3, Applied: 2, Pending: []string{"gw-3"}}}
	nacked := &keeperapi.Answer{Applied: &keeperapi.Applied{Of: 3, Applied: 3, Nacked: []keeperapi.Refusal{{Node: "gw-3"}}}}
	f(lagging(behind), app.ExitPartial)
	f(lagging(nacked), app.ExitPartial)
	f(lagging(&keeperapi.Answer{Applied: &keeperapi.Applied{Of: 3, Applied: 3}}), app.ExitFine)
	f(lagging(&keeperapi.Answer{}), app.ExitFine) // nobody waited
}

// late is a keeper that hears of its first node after some questions.
func late(t *testing.T, after int, labels map[string]string) (f func(args ...string) (out string, code int), changes *int) {
	n, changes := 0, new(int)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/knobs", func(w http.ResponseWriter, _ *http.Request) {
		ks := []keeperapi.KnobInfo{}
		if n >= after {
			ks = append(ks, keeperapi.KnobInfo{Decl: keeperapi.Decl{Name: "conns.max"}})
		}
		apptest.Answer(w, ks)
	})
	mux.HandleFunc("GET /v1/nodes", func(w http.ResponseWriter, _ *http.Request) {
		ns := []keeperapi.NodeInfo{}
		if n >= after {
			ns = append(ns, keeperapi.NodeInfo{Node: keeperapi.Node{ID: "gw-1", Labels: labels}})
		}
		apptest.Answer(w, ns)
	})
	mux.HandleFunc("POST /v1/txn", func(w http.ResponseWriter, _ *http.Request) {
		if n++; n <= after {
			w.WriteHeader(http.StatusNotFound)
			apptest.Answer(w, keeperapi.Error{Code: keeperapi.CodeUnknownKnob, Message: "no node has connected yet"})
			return
		}
		*changes++
		apptest.Answer(w, keeperapi.Answer{Result: keeperapi.Result{Revision: 1}})
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return func(args ...string) (string, int) {
		var out strings.Builder
		e := app.Blank()
		e.Out, e.Err = &out, &out
		code := app.Run(append(args, "--keeper", s.Listener.Addr().String()), e, Knob)
		return out.String(), code
	}, changes
}

// Seconds after a start no node has joined: the first change waits for one.
func TestSetWaitsForTheFirstNode(t *testing.T) {
	run, changes := late(t, 3, nil)
	out, code := run("knob", "set", "conns.max", "5")
	if code != app.ExitFine || *changes != 1 || strings.Count(out, "waiting for the first node") != 1 {
		t.Errorf("exit %d, %d changes: %s", code, *changes, out)
	}
	run, changes = late(t, 1e9, nil)
	if out, code = run("knob", "set", "conns.max", "5", "--timeout", "300ms"); code != app.ExitFailed || *changes != 0 || !strings.Contains(out, "no node has connected yet") {
		t.Errorf("without any: exit %d: %s", code, out)
	}
}

func TestScopesThatNobodyHas(t *testing.T) {
	f := func(on, says string, code int) {
		t.Helper()
		run, changes := late(t, 0, map[string]string{"app": "shop", "zone": "eu-1"})
		out, got := run("knob", "set", "conns.max", "5", "--on", on)
		if got != code || !strings.Contains(out, says) || (*changes == 1) != (code == app.ExitFine) {
			t.Errorf("--on %s: exit %d, %d changes: %s", on, got, *changes, out)
		}
	}
	f("app=shop", "r1", app.ExitFine)
	f("app=shp", "did you mean app=shop?", app.ExitUsage)
	f("node=gw-1", "r1", app.ExitFine)
	f("gw-1", "did you mean --on node=gw-1?", app.ExitUsage)
	f("gw-7", "is not a scope", app.ExitUsage)
	f("zone=eu-2", "will apply to nodes that join with it", app.ExitFine)
	f("tier=gold", "will apply to nodes that join with it", app.ExitFine)
}

func TestPlansGrow(t *testing.T) {
	f := func(plan string, ok bool) {
		t.Helper()
		if err := checkPlan(strings.Split(plan, ",")); (err == nil) != ok {
			t.Errorf("%s: %v", plan, err)
		}
	}
	f("1,5%,25%,all", true)
	f("1,3,10%,all", true)
	f("all", true)
	f("10%,5%,all", false)
	f("5%,5%,all", false)
	f("3,2,all", false)
	f("0,all", false)
	f("all,5%", false)
}
