package counter

import (
	"maps"
	"testing"
)

type totals struct {
	Ready   bool   `json:"ready"`
	Sent    uint64 `json:"sent" record:"out" metric:"sent_total" unit:"B" help:"Bytes sent."`
	Waiting uint64 `json:"waiting"`
	Lost    uint64 `json:"lost,omitempty" help:"Messages lost."`
}

func TestDeclarationsAreRead(t *testing.T) {
	set := Of[totals]()
	if len(set) != 2 {
		t.Fatalf("got %+v, want two counters", set)
	}
	sent := set[0]
	sent.offset = 0
	if want := (Counter[totals]{Name: "sent", Record: "out", Metric: "sent_total", Unit: "B", Help: "Bytes sent."}); sent != want {
		t.Errorf("got %+v, want %+v", sent, want)
	}
	got := map[string]uint64{}
	set.Each(&totals{Sent: 1, Waiting: 2, Lost: 3}, func(name string, field *uint64) { got[name] = *field })
	if want := map[string]uint64{"sent": 1, "lost": 3}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAddChangesOnlyCounters(t *testing.T) {
	set := Of[totals]()
	sum := totals{Sent: 1, Waiting: 2, Lost: 3}
	set.Add(&sum, &totals{Ready: true, Sent: 10, Waiting: 20, Lost: 30})
	if want := (totals{Sent: 11, Waiting: 2, Lost: 33}); sum != want {
		t.Errorf("got %+v, want %+v", sum, want)
	}
	if n := testing.AllocsPerRun(10, func() { set.Add(&sum, &totals{Sent: 1}) }); n > 0 {
		t.Errorf("Add allocates %v times", n)
	}
}

func TestCounterOfAnotherTypeIsRefused(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("a uint32 was accepted as a counter")
		}
	}()
	Of[struct {
		Short uint32 `json:"short" help:"Too short."`
	}]()
}
