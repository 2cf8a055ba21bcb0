package experiment

import "testing"

func TestQueueOfAClosedConnectionIsNoDrop(t *testing.T) {
	recorded := map[string]float64{"drops": 1044, "drops.closed": 1024}
	if r := rowOf(func(i int) float64 { return recorded[rowFields()[i]] }); r.drops != 20 {
		t.Errorf("got %v drops, want 20", r.drops)
	}
}
