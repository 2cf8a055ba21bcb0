package heartbeat

import "testing"

// The peer acknowledges each write after a constant delay, while the offset and the clock wrap.
func TestFlightAge(t *testing.T) {
	for _, delay := range []uint32{0, 2, 7, 19, 120} {
		var f flight
		start := ^uint32(0) - 20_000
		for second := range uint32(600) {
			pending := min(second, delay)
			age := f.update(start+100*(second-pending), 100*pending, 0, start+1000*second).AgeMS / 1000
			if age > pending || age+1 < pending*6/10 {
				t.Fatalf("delay %d s, second %d: age %d s", delay, second, age)
			}
		}
	}
}
