//go:build integration

package probe

import (
	"context"
	"strings"
	"testing"
)

// hostPIDs skips a test in a container.
func hostPIDs(t *testing.T) {
	t.Helper()
	if err := rootPIDs(); err != nil {
		t.Skip(err)
	}
}

// TestCPUFindsWhoComputes wants the function that takes all time on top. The
// target computes for 0.3 s.
func TestCPUFindsWhoComputes(t *testing.T) {
	allowed(t)
	hostPIDs(t)
	c := start(t, build(t, "0", "-ldflags=-s -w"), "burn")
	o := CPUOptions{Hertz: HertzMax}
	profile := func() *CPUReport {
		return watch(t, c, &o.Options, func() { c.work() }, func(ctx context.Context, target *Target) (*CPUReport, error) { return CPU(ctx, target, o) })
	}
	r := profile()
	for tries := 0; r.CPU < 0.15 && tries < 3; tries++ { // a host that lends our processors to others misses ticks
		r = profile()
	}
	if r.Samples == 0 || len(r.Functions) == 0 {
		t.Fatalf("%+v", r)
	}
	if f := r.Functions[0]; f.Func != "main.burn" || f.Own*10 < r.Samples*7 {
		t.Errorf("%s is on top with %d of %d samples", f.Func, f.Own, r.Samples)
	}
	if r.CPU < 0.15 || r.CPU > 0.6 {
		t.Errorf("%v s of computing, want about 0.3", r.CPU)
	}
	callers := ""
	for _, w := range r.Stacks() {
		for _, f := range w.Stack {
			callers += " " + f.Func
		}
	}
	// main.burn has no frame, so its caller is not seen, but those above are.
	if !strings.Contains(callers, "main.burn main.times.func1") {
		t.Errorf("stacks %s", callers)
	}
}

// TestSchedSeesThreadsWait has two threads on one processor.
func TestSchedSeesThreadsWait(t *testing.T) {
	allowed(t)
	hostPIDs(t)
	path := build(t, "0")
	c, twin := start(t, path, "burn"), start(t, path, "burn")
	var o, quiet Options
	sched := func(o *Options) func(context.Context, *Target) (*SchedReport, error) {
		return func(ctx context.Context, target *Target) (*SchedReport, error) { return Sched(ctx, target, *o) }
	}
	var q *SchedReport
	r := watch(t, c, &o, func() {
		q = watch(t, twin, &quiet, func() { c.work() }, sched(&quiet))
	}, sched(&o))
	if r.All.Total < 0.1 || r.All.Max > r.Seconds || len(r.Threads) < 2 {
		t.Errorf("waits %+v of %d threads", r.All, len(r.Threads))
	}
	var sum uint64
	for _, th := range r.Threads {
		sum += th.Count
	}
	if sum != r.All.Count {
		t.Errorf("threads have %d waits, all have %d", sum, r.All.Count)
	}
	if q.All.Total > r.All.Total/2 {
		t.Errorf("the quiet twin waited %v s, the busy one %v s", q.All.Total, r.All.Total)
	}
}
