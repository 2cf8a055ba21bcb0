package conns

import (
	"testing"
	"time"
)

func TestExhaustedQuota(t *testing.T) {
	var g QuotaGauge
	f := func(second int64, cpu, throttled, want float64) {
		t.Helper()
		g.update(time.Unix(second, 0), cpu, throttled, func() float64 { return 0.5 })
		if g.exhausted != want {
			t.Errorf("second %d: got %v, want %v", second, g.exhausted, want)
		}
	}
	f(0, 100, 100, 0)
	f(10, 105, 105, 0.5)
	f(20, 109, 106, 0)
	f(30, 110, 112, 0) // another process
}
