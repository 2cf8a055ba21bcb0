//go:build e2e && long

package e2e

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// The tests in this file measure the CPU time of real nodes, which needs a quiet machine: "make soak-experiments".

// A shadow that computes a fifth more than the one beside it is told from it.
func TestTeeHandicapIsFound(t *testing.T) {
	plant := planter(t)
	from := production(t, nodeOptions{})
	from.crowd(t, "u-", 200, "fast", "ws")
	from.tell(t, 200, tells{"u-", 200, 2000})
	t.Run("handicap", func(t *testing.T) {
		control, to := shadow(t, nodeOptions{pushd: plant, name: "control"}), shadow(t, nodeOptions{pushd: plant, plant: "handicap"})
		missed, denied, busy := "", 0, ""
		for range steadyTries {
			stop := watchMachine(t)
			r := tries(t, from, to, control, 2*time.Minute)
			busy = stop()
			cpu := r.effect(t, "cpu_per_message")
			switch {
			case cpu.Result == "worse" && r.Result == "fail":
				return
			case cpu.Result == "no evidence" && cpu.High >= 0.2: // too much noise, and it is told of
			default:
				denied++
			}
			missed = "a fifth more was not found: " + r.Why
			t.Log(missed)
		}
		// Noise is the machine's. But an interval of 95 % lies beside the truth now
		// and then only.
		if denied > 1 || busy == "" {
			t.Fatal(missed)
		}
		t.Skipf("%s; this machine is too busy: %s", missed, busy)
	})
}

// TestTeeOnTheDemo repeats two experiments with a harmful change, and one without a change, on nodes
// with the traffic of "make run".
func TestTeeOnTheDemo(t *testing.T) {
	// Each experiment starts shadows of its own, and five experiments at once overload two processors.
	const nodes, limit = 2, 90 * time.Second
	experiments := []struct {
		args           string
		each, wrongMax int // runs on each node, and wrong verdicts on all of them
		isRight        func(*testing.T, *report) bool
	}{
		{"--set write.coalesce_delay=20ms", 5, 1, func(t *testing.T, r *report) bool {
			return r.Result == "fail" && r.effect(t, "deliver_p50").Result == "worse" && !r.Trials[0].Verdict.TradeOff
		}},
		{"--set queue.messages_max=64", 5, 1, func(t *testing.T, r *report) bool {
			return r.Result == "fail" && r.Rollout == "" && r.effect(t, "drops").Result == "worse"
		}},
		{"--for 2m", 10, 1, func(_ *testing.T, r *report) bool {
			return !slices.ContainsFunc(r.Trials[0].Verdict.Effects, func(e effect) bool { return e.Result == "better" || e.Result == "worse" })
		}},
	}
	var demos []*node
	for range nodes {
		n := startNode(t, nodeOptions{name: "demo", flags: []string{"--inbox", "1"}})
		begin(t, "--node", n.admin, "bench", "demo")
		demos = append(demos, n)
	}
	testwait.For(3*time.Minute).Every(time.Second).Until(t, "a reader has done the first two steps of the page", func() bool {
		return demos[nodes-1].stats(t).UptimeSeconds >= 15
	})
	for _, x := range experiments {
		wrong := 0
		for range x.each {
			var running []*command
			for _, n := range demos {
				running = append(running, begin(t, append([]string{"tee", "run", "--from", n.admin, "--report", "none", "-o", "json"}, strings.Fields(x.args)...)...))
			}
			for _, c := range running {
				c.wait(t, 11*time.Minute)
				var r report
				if err := json.Unmarshal([]byte(c.out.String()), &r); err != nil || len(r.Trials) == 0 {
					t.Fatalf("%v in\n%s%s", err, c.out.String(), c.err.String())
				}
				took := r.End.Sub(r.Begin)
				right := x.isRight(t, &r) && r.Stopped == nil && (took <= limit || !strings.HasPrefix(x.args, "--set"))
				if !right {
					wrong++
				}
				t.Logf("%s: right: %v; %s after %.0f s: %s; stopped: %+v", x.args, right, r.Result, took.Seconds(), r.Why, r.Stopped)
			}
		}
		t.Logf("%s: %d of %d verdicts are wrong or late", x.args, wrong, nodes*x.each)
		if wrong > x.wrongMax {
			t.Fail()
		}
	}
}

func TestTeePassesHarmlessChanges(t *testing.T) {
	const limit, atOnce = 2 * time.Minute, 5
	settings := []string{"gc.percent=300", "queue.messages_max=2048", "queue.bytes_max=2MiB", "replay.ttl=2m", "conn.groups_max=32",
		"user.sessions_max=16", "broadcast.slice=128", "read.rate_max=500", "message.bytes_max=128KiB", "broadcast.rate_max=1000000"}
	passed := 0
	for batch := range slices.Chunk(settings, atOnce) {
		t.Run(batch[0]+" and others", func(t *testing.T) {
			var running []*command
			for _, setting := range batch {
				running = append(running, trySetting(t, setting, limit))
			}
			for i, c := range running {
				r, code := c.report(t, limit)
				took := r.End.Sub(r.Begin)
				t.Logf("%s: %s after %.0f s: %s", batch[i], r.Result, took.Seconds(), r.Why)
				if r.Result == "pass" && code == 0 && took <= limit && r.Rollout != "" {
					passed++
				}
			}
		})
	}
	if passed < 9 {
		t.Errorf("only %d of %d harmless changes passed within %v", passed, len(settings), limit)
	}
}
