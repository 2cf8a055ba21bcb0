package testwait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestReached(t *testing.T) {
	f := func(p Poller, stall time.Duration, needed int, want bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			got := p.Reached(func() bool {
				time.Sleep(stall)
				stall = 0
				attempts++
				return attempts == needed
			})
			if got != want {
				t.Errorf("got %v after %d of %d attempts", got, attempts, needed)
			}
		})
	}
	p := For(10 * time.Second).Every(time.Second)
	f(p, 0, 1, true)
	f(p, 0, 11, true)
	f(p, 0, 12, false)
	f(p, time.Hour, 4, true)
	f(p.SlowingTo(4*time.Second), 0, 5, true)
	f(p.SlowingTo(4*time.Second), 0, 6, false)
}
