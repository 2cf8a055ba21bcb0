package recent

import "testing"

func TestFirstSearchesAgreeAlthoughAReceiverHasLeft(t *testing.T) {
	forBothKinds(t, 2, func(t *testing.T, w *world) {
		left, stays := w.gateways[0].Open("room"), w.gateways[1].Open("room")
		left.Search(nil, func() {})
		left.Leave()
		stays.Search(nil, func() {})
		w.settle()
		if a, b := left.Status(), stays.Status(); !a.Agreed || !b.Agreed || a.Position != b.Position {
			t.Errorf("the logs are %+v and %+v", a, b)
		}
	})
}
