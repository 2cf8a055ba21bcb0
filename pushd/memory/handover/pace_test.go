package handover

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPaceKeepsTheRate(t *testing.T) {
	f := func(workers, steps int, each Work, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			p, begin := Pace{Workers: workers}, time.Now()
			for range steps {
				p.Spend(each)
			}
			if got := time.Since(begin); got != want {
				t.Errorf("%d steps of work %d by one of %d workers took %s, want %s", steps, each, workers, got, want)
			}
		})
	}
	f(0, 63, WorkConn, 0)
	f(0, 40_000, WorkConn, time.Second)
	f(4, 40_000, WorkConn, 4*time.Second)
	f(1, 80_000, WorkRelease, time.Second)
	f(1, 1, 10*WorkSlice, 16*time.Millisecond)
}

func TestPaceSlowsDownOnABusyMachine(t *testing.T) {
	var p Pace
	calm := p.Pause(WorkSlice)
	f := func(late time.Duration, slices int, factor time.Duration) {
		t.Helper()
		for range slices {
			p.Started(late)
		}
		if got := p.Pause(WorkSlice); got != factor*calm {
			t.Errorf("%d slices %s late: pause %s, want %d times %s", slices, late, got, factor, calm)
		}
	}
	f(time.Millisecond, 1, 1)
	f(2*time.Millisecond, 1, 2)
	f(2*time.Millisecond, 1, 4)
	f(2*time.Millisecond, 5, 8)
	f(0, 8, 7)
	f(0, 100, 1)
	p = AfterSwitch(1)
	f(0, 0, 8)
}

func TestRoundsEnd(t *testing.T) {
	f := func(sent ...int) { // only the last round is enough
		t.Helper()
		var r Rounds
		for i, n := range sent {
			if got := r.Enough(n, 10_000); got != (i == len(sent)-1) {
				t.Errorf("round %d of %v: enough is %t", i+1, sent, got)
			}
		}
	}
	f(0)
	f(10_000, 2000, 165, 164)
	f(10_000, 10_000)
	f(10_000, 900, 950)
	f(1000, 999, 998, 997, 996, 995, 994, 993, 992, 991)
}
