package prom

import "testing"

func TestCollectorTimeIsCPUTime(t *testing.T) {
	var c collectorTime
	f := func(what string, total, idle, paused, assist, ran, waited, wantCPU, wantAssist float64) {
		t.Helper()
		g := &Go{values: map[string]float64{collecting: total, gcIdle: idle, gcPaused: paused, assisting: assist}}
		c.convert(g.values, func() (float64, float64) { return ran, waited })
		if cpu, assist := g.GCSeconds(), g.Number(assisting); cpu != wantCPU || assist != wantAssist {
			t.Errorf("%s: %v s of CPU and %v s of assists, want %v s and %v s", what, cpu, assist, wantCPU, wantAssist)
		}
	}
	f("idle marking and pauses", 11, 2, 8, 0.5, 4, 0, 1, 0.5)
	f("no cycle has ended", 11, 2, 8, 0.5, 4.5, 3, 1, 0.5)
	f("throttled for 7 of 8 s", 15, 2, 8, 2.5, 5, 7, 1.5, 0.75)
	f("a thread has exited", 16, 2, 8, 2.5, 3, 2, 2.5, 0.75)
}
