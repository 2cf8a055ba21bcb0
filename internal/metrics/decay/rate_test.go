package decay

import (
	"math"
	"testing"
)

// A counter that is looked at now and then must show the rate at which it grew,
// however seldom that is.
func TestSpread(t *testing.T) {
	f := func(every uint32) {
		t.Helper()
		var r Rate
		now := uint32(12_345)
		r.Spread(now, 0)
		for range 1_000_000 / every {
			now += every
			r.Spread(now, uint64(every)/10)
		}
		for i, v := range r.Read(now) {
			if math.Abs(v-100) > 0.1 {
				t.Errorf("100/s, looked at every %d ms, is %.1f/s over %v s", every, v, taus[i])
			}
		}
	}
	f(10)
	f(100)
	f(1000)
	f(5000)
}
