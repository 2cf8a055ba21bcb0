package prom

import "testing"

func TestCountersContinueInASuccessor(t *testing.T) {
	f := func(inherited, own, want float64) {
		t.Helper()
		var floor Floor
		floor.Inherit("c", inherited)
		if got := floor.AtLeast("c", 0); got != inherited || !floor.Waiting() {
			t.Errorf("an incomplete count shows %v, want %v", got, inherited)
		}
		floor.Continue(map[string]float64{"c": own})
		floor.Continue(nil)
		if got := floor.AtLeast("c", own+7); got != want || floor.Values()["c"] != want || floor.Waiting() {
			t.Errorf("%v inherited, %v transferred and 7 more show %v, want %v", inherited, own, got, want)
		}
	}
	f(100, 0, 107)
	f(100, 90, 107)
	f(100, 100, 107)
	f(100, 103, 110)
}
