package chance

import (
	"math"
	"testing"
)

func TestDifferenceMustBeLargeAndBeyondChance(t *testing.T) {
	f := func(s, reference Share, want bool) {
		t.Helper()
		if got := s.Exceeds(reference, Threshold{Excess: 0.1, Z: 4}); got != want {
			t.Errorf("%v against %v: got %v with z %.1f", s, reference, got, s.Z(reference))
		}
	}
	f(Share{30, 100}, Share{20, 400}, true)
	f(Share{100, 100}, Share{240, 400}, true)
	f(Share{2, 5}, Share{20, 400}, false)
	f(Share{9e4, 1e6}, Share{1e4, 1e6}, false)
	f(Share{55e4, 1e6}, Share{40e4, 1e6}, false)
	f(Share{20, 400}, Share{30, 100}, false)
	f(Share{30, 100}, Share{}, false)
	f(Share{}, Share{0, 100}, false)
}

func TestZIsTheRootOfTheGStatistic(t *testing.T) {
	want := math.Sqrt(2 * (30*math.Log(30.0/10) + 70*math.Log(70.0/90) + 20*math.Log(20.0/40) + 380*math.Log(380.0/360)))
	if got := (Share{30, 100}).Z(Share{20, 400}); math.Abs(got-want) > 1e-9 {
		t.Errorf("got %v, want %v", got, want)
	}
}
