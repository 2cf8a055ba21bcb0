package conns

import (
	"math"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestUsualRateLeavesTheLastSecondsOut(t *testing.T) {
	// rates of a connection of some age to which old/s was published, and for
	// the last burst seconds now/s.
	rates := func(old, now, burst, age float64) pushdapi.Windows {
		rate := func(tau float64) float64 {
			part := func(from, to float64) float64 { return math.Exp(-from/tau) - math.Exp(-to/tau) }
			return (now*part(0, burst) + old*part(burst, age)) / part(0, age)
		}
		return pushdapi.Windows{S1: rate(1), S10: rate(10), S100: rate(100)}
	}
	f := func(old, now, burst, age, low, high float64) {
		t.Helper()
		if v := usual(rates(old, now, burst, age), age); v < low || v > high {
			t.Errorf("%v/s, then %v/s for %v s, of %v s: usual %v, want %v to %v", old, now, burst, age, v, low, high)
		}
	}
	f(20, 20, 0, 3600, 19.99, 20.01)
	f(20, 20, 0, 12, 19.99, 20.01)
	f(20, 500, 0.5, 3600, 20, 21)
	f(20, 500, 3, 3600, 20, 32)
	f(20, 500, 3, 15, 20, 60) // where the window of 100 s says 120
	f(0, 500, 1, 60, 0, 15)
	f(500, 0, 3, 60, 450, 500)
	f(20, 20, 0, 3, 0, 0) // too young to tell
}

func TestAThreadNumberUsedAgain(t *testing.T) {
	if d := (threadTimes{3, 1}).since(threadTimes{2, 0.5}); d != (threadTimes{1, 0.5}) {
		t.Error(d)
	}
	if d := (threadTimes{1, 0.1}).since(threadTimes{2, 0.5}); d != (threadTimes{1, 0.1}) {
		t.Error(d)
	}
}
