//go:build integration

package probe

import (
	"context"
	"slices"
	"testing"
)

func TestLocksCountsEveryWait(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "queue")
	r := watchLocks(t, c, LockOptions{Go: true}, func() { c.work() })
	if got := r.of("mutex", "main.stuck").Count; got != 25 {
		t.Errorf("%d waits, want 25: %+v", got, r.Sites)
	}
}

func TestSchedCountsEveryWait(t *testing.T) {
	allowed(t)
	hostPIDs(t)
	c := start(t, build(t, "0"), "nap")
	var o Options
	var want result
	r := watch(t, c, &o, func() { want = c.work() }, func(ctx context.Context, target *Target) (*SchedReport, error) { return Sched(ctx, target, o) })
	i := slices.IndexFunc(r.Threads, func(th Thread) bool { return int(th.TID) == want.Thread })
	if i < 0 {
		t.Fatalf("thread %d is not among %+v", want.Thread, r.Threads)
	}
	// The thread also waits a few times to read its command and to print its result.
	near(t, "waits of the thread", float64(r.Threads[i].Count), float64(want.Switches))
}
