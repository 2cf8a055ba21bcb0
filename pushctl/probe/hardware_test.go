//go:build integration

package probe

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The task clock exercises the counting code on machines without hardware counters too.
func TestCountersCoverAllThreads(t *testing.T) {
	allowed(t)
	c := start(t, build(t, "0"), "burn")
	clock := startCounter(c.cmd.Process.Pid, unix.PERF_TYPE_SOFTWARE, unix.PERF_COUNT_SW_TASK_CLOCK)
	stop := countHardware(c.cmd.Process.Pid)
	c.work()
	ns, err := clock.stop()
	if err != nil || time.Duration(ns) < 250*time.Millisecond {
		t.Errorf("counted %s, %v, but two threads used 150 ms of CPU time each", time.Duration(ns), err)
	}
	h := stop()
	complete := h.Cycles != nil && h.Instructions != nil && h.CacheMisses != nil
	if complete == (h.Unavailable != "") {
		t.Errorf("want all counts or a reason: %+v", h)
	}
}
