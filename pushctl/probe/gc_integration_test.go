//go:build integration

package probe

import (
	"context"
	"math"
	"testing"
)

// watchGC runs a probe of the collector while f runs.
func watchGC(t *testing.T, c *child, o GCOptions, f func()) *GCReport {
	t.Helper()
	return watch(t, c, &o.Options, f, func(ctx context.Context, target *Target) (*GCReport, error) { return GC(ctx, target, o) })
}

// TestGCAgreesWithRuntime compares the probe with what the runtime itself
// counts, for every form that a program is delivered in.
func TestGCAgreesWithRuntime(t *testing.T) {
	allowed(t)
	f := func(name, cgo string, args ...string) {
		t.Run(name, func(t *testing.T) {
			c := start(t, build(t, cgo, args...), "gc")
			var want result
			r := watchGC(t, c, GCOptions{Assist: true}, func() { want = c.work() })
			if uint64(r.Count) != want.Cycles || len(r.Cycles) != r.Count {
				t.Errorf("%d cycles, the runtime counts %d", r.Count, want.Cycles)
			}
			near(t, "pauses beside MemStats", r.Pauses.Total, float64(want.PauseTotal)/1e9)
			if r.Pauses.Total < 0.99*want.PauseLow || r.Pauses.Total > 1.01*want.PauseHigh {
				t.Errorf("pauses of %v s, runtime/metrics has %v to %v", r.Pauses.Total, want.PauseLow, want.PauseHigh)
			}
			if a := r.Compare(Says(want.Before[0], int64(want.Before[1]), int64(want.Before[2])), Says(want.After[0], int64(want.After[1]), int64(want.After[2]))); !a.Agrees || a.Apart != "" || a.Paused == 0 {
				t.Errorf("compared %+v", a)
			}
			var assist float64
			for _, c := range r.Cycles {
				assist += c.Assist
			}
			if math.Abs(assist-want.Assist) > 1e-6 {
				t.Errorf("assists %v s, the runtime says %v", assist, want.Assist)
			}
			last := r.Cycles[len(r.Cycles)-1]
			if last.After != want.Live || last.Goal != want.Goal || last.Trigger != "forced" || last.Before == 0 || last.Mark <= 0 {
				t.Errorf("last cycle %+v, want live %d and goal %d", last, want.Live, want.Goal)
			}
			if first := r.Cycles[0]; first.Trigger != "heap" {
				t.Errorf("the first cycle was started by %s", first.Trigger)
			}
			if r.Lost.Total() != r.Lost.Stacks || r.End != EndInterrupted || r.Hits == 0 || r.CostCPU <= 0 {
				t.Errorf("run %+v", r.Run)
			}
			c.stop()
		})
	}
	f("normal", "0")
	f("stripped", "0", "-ldflags=-s -w")
	f("pie", "0", "-buildmode=pie")
	f("external", "1", "-ldflags=-linkmode=external -s -w")
}

func near(t *testing.T, what string, got, want float64) {
	t.Helper()
	if want <= 0 || math.Abs(got-want) > want/10 {
		t.Errorf("%s: %v, want %v within 10 %%", what, got, want)
	}
}
