package msclock

import "testing"

func TestSince(t *testing.T) {
	f := func(now, then, want uint32) {
		t.Helper()
		if got := Since(now, then); got != want {
			t.Errorf("Since(%d, %d) = %d, want %d", now, then, got, want)
		}
	}
	const last, day = 1<<32 - 1, 86_400_000
	f(7, 7, 0)
	f(7, 5, 2)
	f(7, 8, 0)
	f(1, last, 2)
	f(last, 1, 0)
	f(40*day, 0, 40*day)
}
