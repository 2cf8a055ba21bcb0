package verdict

import (
	"strings"
	"testing"
)

func TestUnconfirmedDifferenceIsNamed(t *testing.T) {
	for low, want := range map[float64]string{-0.1: "no difference was found", 0.1: "a difference in latency"} {
		v := Verdict{Effects: []Effect{{Metric: Metric{Title: "latency"}, Change: 1, Low: low, High: 2, Windows: 3}}}
		v.conclude()
		if v.Result != Inconclusive || !strings.HasPrefix(v.Why, want) {
			t.Errorf("interval from %v: %v, %s", low, v.Result, v.Why)
		}
	}
}
