//go:build e2e

package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushctl/experiment/capacity"
	"github.com/pushfleet/pushfleet/pushctl/probe/workkind"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

var (
	step   = flag.Duration("step", 8*time.Second, "how long each load is measured")
	sample = flag.Int("sample", 100, "the percentage of users that are mirrored")
)

const (
	goal     = 250 * time.Millisecond
	errorMax = 0.25
)

// appUsers is the workload of pushctl bench users, ten times as fast.
func appUsers() workload {
	return workload{users: 200, tokens: true, visit: 100 * time.Second, path: "/v1/publish", direct: 20, stored: 2, rooms: 0.6}
}

// predict runs tee capacity from a node without a limit to a shadow with one.
func predict(b *testing.B, w workload, limit capacity.Limit, flags string) *capacity.Report {
	production := startNode(b, w, "", "--node-name", "gw-1")
	defer production.Kill()
	defer startCrowd(b, production, w, 1).stop()
	shadow := startNode(b, w, limit, "--shadow", "--node-name", "lab-1")
	defer shadow.Kill()
	return capacityOf(b, production, shadow, flags)
}

func capacityOf(b *testing.B, production, shadow *node, flags string) *capacity.Report {
	var r capacity.Report
	pushctl(b, &r, "tee capacity --from %s --to %s --sample %d%%  --goal latency.p99<%s --allow cpu --allow p99 --report none %s",
		production.private, shadow.private, *sample, goal, flags)
	if len(r.Steps) == 0 {
		b.Fatal("tee capacity measured nothing")
	}
	fmt.Println(strings.Join(r.Lines(table.Style{}), "\n"))
	return &r
}

// realCapacity finds the highest load that a real node holds, to within 6 %. Like the shadow, one node takes all loads,
// because a new process would not collect garbage within a step.
func realCapacity(b *testing.B, w workload, limit capacity.Limit, load float64) float64 {
	n := startNode(b, w, limit)
	holds := func() bool {
		if limit == capacity.LimitMemory { // the kernel kills a node that exceeds it
			n.Kill()
			n = startNode(b, w, limit)
		}
		testwait.For(time.Minute).Every(500*time.Millisecond).Until(b, "the node is idle", func() bool {
			s, err := n.api.Stats(b.Context())
			return err == nil && s.Connections.Total == 0 && len(s.SilentLoop) == 0
		})
		for i := 0; limit == capacity.LimitMemory && i < 200; i++ { // grows the heap to that of a node that has run for a while
			_, _ = n.api.Stats(b.Context())
		}
		c := startCrowd(b, n, w, load)
		defer c.stop()
		met := c.meets(goal, *step) && n.Running()
		fmt.Printf("a real node at %.3gx meets the goal: %t\n", load, met)
		return met
	}
	met, missed := 0.0, math.Inf(1)
	for missed > 1.06*met && load > 0.5 && load < 200 {
		if holds() {
			met = load
		} else {
			missed = load
		}
		switch {
		case met == 0:
			load /= 1.25
		case math.IsInf(missed, 1):
			load *= 1.25
		default:
			load = math.Sqrt(met * missed)
		}
	}
	return met
}

// BenchmarkCapacity compares the prediction of "pushctl tee capacity" with a real node under an independent generator,
// for each planted limit. It mirrors all users, and requires a p99 below 250 ms for 8 s. Under so small a CPU quota,
// one garbage collection can fail a step, so results vary by a quarter.
func BenchmarkCapacity(b *testing.B) {
	type row struct {
		text string
		off  float64
	}
	var rows []row
	f := func(name string, limit capacity.Limit, w workload) {
		b.Run(name, func(b *testing.B) {
			r := predict(b, w, limit, "--start 8x --max 128x --step "+step.String())
			actual := realCapacity(b, w, limit, max(r.Holds, 1))
			off := r.Holds/actual - 1
			rows = append(rows, row{fmt.Sprintf("| %s | %s | %.3gx | %.3gx | %+.0f %% |", name, r.Limit, r.Holds, actual, 100*off), off})
			if r.Limit != limit || !(math.Abs(off) <= errorMax) {
				b.Errorf("predicted %.3gx and the limit %s, want %.3gx and %s", r.Holds, r.Limit, actual, limit)
			}
		})
	}
	f("tls", capacity.LimitQuota, workload{users: 20, tls: true, visit: 10 * time.Second, direct: 10})
	f("requests", capacity.LimitQuota, workload{users: 50, path: "/v1/send", direct: 100})
	f("private", capacity.LimitQuota, workload{users: 100, private: 300})
	f("disk", capacity.LimitDisk, workload{users: 20, path: "/v1/send", stored: 10})
	f("users", capacity.LimitQuota, appUsers())
	f("hot", capacity.LimitQuota, workload{users: 60, hot: 20})
	f("memory", capacity.LimitMemory, workload{users: 300, direct: 20})
	f("lock", capacity.LimitLock, workload{users: 50, direct: 20})
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(b.off, a.off) })
	fmt.Println("| Traffic | Named limit | Predicted | A real node | Difference |\n|---|---|--:|--:|--:|")
	for _, r := range rows {
		fmt.Println(r.text)
	}
}

// BenchmarkStorm compares medians, because refused clients return at random times.
func BenchmarkStorm(b *testing.B) {
	f := func(name string, w workload) {
		b.Run(name, func(b *testing.B) {
			var predicted, actual [3]float64
			for round := range predicted {
				r := predict(b, w, capacity.LimitQuota, "--storm --step 2s")
				if r.Storm == nil {
					b.Fatal("no storm took place")
				}
				predicted[round] = r.Storm.Seconds
				c := startCrowd(b, startNode(b, w, capacity.LimitQuota), w, 1)
				c.pause(3 * time.Second)
				actual[round] = c.storm().Seconds()
				c.stop()
				c.node.Kill()
			}
			slices.Sort(predicted[:])
			slices.Sort(actual[:])
			b.Logf("predicted %.1f s, real %.1f s", predicted, actual)
			if math.Abs(predicted[1]/actual[1]-1) > errorMax {
				b.Error("the medians differ by over a quarter")
			}
		})
	}
	f("plain", workload{users: 4000, direct: 50})
	f("tls", workload{users: 250, tls: true, direct: 50})
}

// The hidden cost is requests for statistics, which no tee mirrors or counts.
func BenchmarkHiddenCost(b *testing.B) {
	w := workload{users: 50, path: "/v1/send", direct: 300}
	production, shadow := startNode(b, w, ""), startNode(b, w, "", "--shadow", "--node-name", "lab-1")
	c := startCrowd(b, production, w, 1)
	if r := capacityOf(b, production, shadow, "--max 1x --step 8s"); len(r.Check.Doubts) > 0 {
		b.Errorf("doubts without a hidden cost: %+v", r.Check.Doubts)
	}
	c.running.Go(func() {
		for ; c.ctx.Err() == nil; c.pause(50 * time.Millisecond) {
			_, _ = production.api.Stats(c.ctx)
		}
	})
	if r := capacityOf(b, production, shadow, "--max 1x --step 8s"); r.Check.CPURatio >= 1 {
		b.Errorf("the hidden cost was not reported: %+v", r.Check)
	}
}

// Each workload plants a cost, which must be the largest kind of work apart from the scheduler's. Garbage collection
// needs other work to cause it, and must reach a tenth.
func BenchmarkKindsOfWork(b *testing.B) {
	f := func(kind string, w workload, flags ...string) {
		b.Run(kind, func(b *testing.B) {
			n := startNode(b, w, "", flags...)
			startCrowd(b, n, w, 1)
			var r struct{ Work []workkind.Share }
			pushctl(b, &r, "probe cpu --pid %d --hertz 999 --for 4s", n.Cmd.Process.Pid)
			fmt.Println(strings.Join(workkind.Lines(r.Work), "\n"))
			covered, largest := 0.0, ""
			for _, s := range r.Work {
				if s.Kind != workkind.Other {
					covered += s.Percent
				}
				if s.Kind == workkind.GC && s.Percent >= 10 {
					largest = s.Kind
				}
				if s.Kind != workkind.Scheduling {
					largest = cmp.Or(largest, s.Kind)
				}
			}
			b.ReportMetric(covered, "%-covered")
			if covered < 90 || largest != kind {
				b.Errorf("the kinds cover %.0f %%, and the largest is %s", covered, largest)
			}
		})
	}
	f(workkind.Handshakes, workload{users: 50, tls: true, visit: time.Second})
	f(workkind.Logins, workload{users: 300, tokens: true, visit: time.Second})
	f(workkind.Requests, workload{users: 50, path: "/v1/send", direct: 1000}, "--knob", "write.coalesce_delay=50ms")
	f(workkind.Delivery, workload{users: 500, hot: 20})
	f(workkind.Heartbeats, workload{users: 3000}, "--knob", "heartbeat.ws.interval=1s", "--knob", "heartbeat.interval_max=0s")
	f(workkind.Store, workload{users: 50, stored: 500})
	f(workkind.GC, workload{users: 300, tokens: true, visit: time.Second}, "--knob", "gc.percent=1")
}
