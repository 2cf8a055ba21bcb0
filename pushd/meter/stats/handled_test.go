package stats

import (
	"math"
	"sync/atomic"
	"testing"
)

func TestHandledFollowsEachWindow(t *testing.T) {
	c := &Columns{Handling: make([]atomic.Uint64, 1)}
	f := func(seconds float64, now uint32, want [3]float64) {
		t.Helper()
		c.AddHandled(0, seconds, now)
		for i, got := range c.Handled(0) {
			if math.Abs(got-want[i]) > want[i]/50 {
				t.Errorf("window %d: got %v, want %v", i, got, want[i])
			}
		}
	}
	f(0.004, math.MaxUint32-1000, [3]float64{0.004, 0.004, 0.004})
	f(8, 24<<10, [3]float64{8, 8, 2}) // the clock has wrapped
	f(4, 29<<10, [3]float64{4, 6, 2.1})
}
