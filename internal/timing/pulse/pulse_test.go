package pulse

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestUntil(t *testing.T) {
	f := func(age, period, want time.Duration) {
		t.Helper()
		if got := until(age, period); got != want {
			t.Errorf("until(%d, %d) = %d, want %d", age, period, got, want)
		}
	}
	f(0, 100, 100)
	f(1930, 100, 70)
	f(1930, 250, 70)
	f(1930, 1000, 70)
	f(1999, 250, 1)
	f(2000, 250, 250)
}

func TestVirtualTimeHasWholePeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		if waited := (<-After(time.Second)).Sub(begin); waited != time.Second {
			t.Errorf("waited %s", waited)
		}
	})
}
