package column

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestEveryColumnIsComplete(t *testing.T) {
	for _, c := range All() {
		if c.Head == "" || c.Cell(&Row{}) == "" {
			t.Errorf("%q has no head, or an empty cell", c.Name)
		}
		if hasValue := (c.Text != nil) != (c.Number != nil); hasValue != (c.Name != "") {
			t.Errorf("%s needs a name and one value for filters, or neither", c.Head)
		}
		if c.Rank != nil && c.Rank(&Row{}) != 0 {
			t.Errorf("%s ranks an idle connection", c.Head)
		}
	}
}

func TestDrainRank(t *testing.T) {
	worstFirst := []Row{
		{Drain: pushdapi.Estimate{State: "growing", CapSeconds: 2}},
		{Drain: pushdapi.Estimate{State: "growing", CapSeconds: 900}},
		{Drain: pushdapi.Estimate{State: "known", Seconds: 5000}},
		{Drain: pushdapi.Estimate{State: "known", Seconds: 0.01}},
		{Drain: pushdapi.Estimate{State: "unsure"}, Queued: 1000},
		{Drain: pushdapi.Estimate{State: "unsure"}, Queued: 1},
		{},
	}
	rank := Find("drain").Rank
	for i := 1; i < len(worstFirst); i++ {
		if rank(&worstFirst[i-1]) <= rank(&worstFirst[i]) {
			t.Errorf("%+v does not rank above %+v", worstFirst[i-1].Drain, worstFirst[i].Drain)
		}
	}
}

func TestSilentClientsRankBetweenSlowReadersAndShortQueues(t *testing.T) {
	rank := func(wait, silent float64) float64 {
		return Find("wait").Rank(&Row{Wait: pushdapi.Estimate{State: "known", Seconds: wait}, SilentSeconds: silent})
	}
	if ranks := []float64{rank(0.2, 0), rank(5, 5), rank(60, 60), rank(1.5, 0)}; !slices.IsSorted(ranks) {
		t.Errorf("got %v", ranks)
	}
}
