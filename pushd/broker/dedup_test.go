package broker

import "testing"

func TestDedup(t *testing.T) {
	d, last := newDedup(8), uint32(0)
	f := func(hash uint64, now uint32, want bool) {
		t.Helper()
		place, got := d.remember(hash, targetUser, now, 100)
		if got != want || got != (place == 0) {
			t.Errorf("remember(%d) at %d = %d, %v; want %v", hash, now, place, got, want)
		}
		if !got {
			last = place
		}
	}
	start := ^uint32(0) - 50 // the clock wraps in the test
	f(1, start, false)
	f(1, start+99, true)
	f(1, start+100, false)
	f(1, start+150, true)
	d.forget(last, start+99) // of another time: not what is there now
	f(1, start+150, true)
	d.forget(last, start+100)
	f(1, start+151, false)
	for i := uint64(2); i <= 8; i++ {
		f(i, start+150+uint32(i), false)
	}
	f(9, start+160, false) // a ninth: the oldest gives way
	f(1, start+161, false)
	f(8, start+162, true)
}

// Two publishers can reach the table in the opposite order of their clock readings.
func TestDedupWithAnEarlierClockReading(t *testing.T) {
	d := newDedup(8)
	d.remember(1, targetUser, 1001, 100)
	if _, seen := d.remember(1, targetUser, 1000, 100); !seen {
		t.Error("the duplicate was accepted")
	}
}
