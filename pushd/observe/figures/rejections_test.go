package figures

import "testing"

func TestGuardsSeeOnlyNewEvidence(t *testing.T) {
	var rates guardRates
	now := uint32(0)
	f := func(dropped map[string]uint64, refused uint64, want bool) {
		t.Helper()
		now += 1000
		s := &Sample{}
		s.DroppedBy, s.ClosedBy = dropped, map[string]uint64{"auth": refused}
		s.Figures = map[string]float64{"drops.10s": 99}
		rates.update(s, now)
		if drops := s.GuardFigures()["drops.10s"]; (drops > 5) != want || (s.authRejected.S10 > 5) != want || s.Figures["drops.10s"] != 99 {
			t.Errorf("%v: drops %g/s, rejected %g/s, want above 5/s = %v", dropped, drops, s.authRejected.S10, want)
		}
	}
	f(map[string]uint64{"overflow": 5000}, 5000, false) // inherited in a live upgrade
	f(map[string]uint64{"overflow": 5000, "closed": 130, "gone": 130}, 5000, false)
	f(map[string]uint64{"overflow": 5130, "closed": 130, "gone": 130}, 5130, true)
}
