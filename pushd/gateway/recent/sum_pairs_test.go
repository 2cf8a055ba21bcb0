package recent

import (
	"slices"
	"testing"
)

func TestSumOfTwoLogsAtDifferentMoments(t *testing.T) {
	trailOf := func(step Position, messages int) (t trail) {
		for i := range messages + 1 {
			t.positions = append(t.positions, step*Position(i+1))
		}
		t.times = make([]Arrival, messages)
		return t
	}
	trails := []trail{trailOf(1, 0), trailOf(1<<10, 100), trailOf(1<<20, 100)}
	want := []Position{trails[0].positions[0], trails[1].positions[3], trails[2].positions[90]}
	sum := Sum{Value: uint64(want[0] + want[1] + want[2]), Mask: 1<<40 - 1}
	if got := tryPairs(trails, sum); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if sum.Value++; tryPairs(trails, sum) != nil {
		t.Error("a wrong sum matches")
	}
}
