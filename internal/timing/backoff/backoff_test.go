package backoff

import (
	"math"
	"testing"
	"time"
)

func TestDelay(t *testing.T) {
	f := func(retries int, first, limit, want time.Duration) {
		t.Helper()
		if got := Delay(retries, first, limit); got != want {
			t.Errorf("Delay(%d, %d, %d) = %d, want %d", retries, first, limit, got, want)
		}
	}
	f(-1, 10, 85, 10)
	f(0, 10, 85, 10)
	f(3, 10, 85, 80)
	f(4, 10, 85, 85)
	f(0, 10, 5, 5)
	f(62, 10, math.MaxInt64, math.MaxInt64)
	f(math.MaxInt, 10, 85, 85)
}

func TestNext(t *testing.T) {
	var delay time.Duration
	for _, want := range []time.Duration{10, 20, 40, 50, 50} {
		delay = Next(delay, 10, 50)
		if delay != want {
			t.Fatalf("got %d, want %d", delay, want)
		}
	}
}

func TestBetween(t *testing.T) {
	seen := map[time.Duration]bool{Between(5, 5): true, Between(5, 0): true}
	for range 200 {
		seen[Between(5, 7)] = true
	}
	if len(seen) != 2 || !seen[5] || !seen[6] {
		t.Errorf("got %v, want 5 and 6", seen)
	}
}
