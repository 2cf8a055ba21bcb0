package fleet

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestSurplus(t *testing.T) {
	f := func(conns []int64, want ...int64) {
		t.Helper()
		var all []*pushdapi.Stats
		for _, n := range conns {
			s := &pushdapi.Stats{State: "serving"}
			if s.Connections.Total = n; n < 0 {
				s.State = "draining"
			}
			all = append(all, s)
		}
		var got []int64
		for _, g := range surplus(all) {
			got = append(got, g.Gives)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v: %v, want %v", conns, got, want)
		}
	}
	f([]int64{1, 71}, 0, 35)
	f([]int64{1000, 1040}, 0, 0)
	f([]int64{0, 300, 600}, 0, 0, 300)
	f([]int64{10, -1, 30}, 0, 10)
	f([]int64{0, 1}, 0, 0)
	f([]int64{5}, 0)
	f(nil)
}
