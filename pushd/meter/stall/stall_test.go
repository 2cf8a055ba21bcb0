package stall

import (
	"testing"
	"time"
)

func TestOnlyARecentLongStallCounts(t *testing.T) {
	f := func(ran []time.Duration, now time.Duration, want bool) {
		t.Helper()
		var h history
		for _, at := range ran {
			h.running(int64(at * time.Second))
		}
		if got := h.stalledLately(int64(now * time.Second)); got != want {
			t.Errorf("ran at %d s: stalled at %d s is %t, want %t", ran, now, got, want)
		}
	}
	f(nil, 100, false)
	f([]time.Duration{100}, 101, false)
	f([]time.Duration{1, 40, 80}, 81, false)
	f([]time.Duration{1}, 46, true) // before the stall is noted
	f([]time.Duration{1, 46, 47}, 48, true)
	f([]time.Duration{1, 46, 80}, 91, false)
}
