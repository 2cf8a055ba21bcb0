package verdict

import (
	"strings"
	"testing"
)

// served simulates shadows whose clients are owed some messages in each second. On the tried shadow, they lose some
// of them and get others late. That shadow is also much faster.
func served(owed, lost, late func(second int) float64) Input {
	in := simulation{method: SideBySide, seconds: 120, limit: 1024, factors: map[string]float64{DeliverP50: 0.1}}.input(1)
	for _, s := range in.Series {
		for i := range s.Shadow {
			received := owed(i) - lost(i)
			switch s.Name {
			case Received:
				s.Shadow[i].Num = received
			case Timely:
				s.Shadow[i].Num = received - late(i)
			default:
				continue
			}
			s.Shadow[i].Den = received
			s.Control[i].Num, s.Control[i].Den = owed(i), owed(i)
		}
	}
	return in
}

func TestClientsDecideFirst(t *testing.T) {
	always := func(n float64) func(int) float64 { return func(int) float64 { return n } }
	every := func(period int, n, otherwise float64) func(int) float64 {
		return func(second int) float64 {
			if second%period == 5 {
				return n
			}
			return otherwise
		}
	}
	f := func(owed, lost, late func(int) float64, within float64, want Result, why string) {
		t.Helper()
		v, seconds, _ := watch(served(owed, lost, late))
		if v.Result != want || seconds > within || v.TradeOff || !strings.Contains(v.Why, why) || v.Harm != (want == Fail) || v.Harm && len(v.with(Better)) > 0 {
			t.Errorf("after %v s, %s: %s; want %s: %s", seconds, v.Result, v.Why, want, why)
		}
	}
	none := always(0)
	f(always(100), always(21), none, 20, Fail, "clients lose 21.0 % of their messages")
	f(always(100), always(2), none, 20, Fail, "clients lose 2.0 %")
	f(always(10_000), always(20), none, 60, Fail, "clients lose 0.20 %")
	f(every(60, 1000, 10), every(60, 966, 0), none, 20, Fail, "clients lose 84.0 %")
	f(always(100), none, always(50), 20, Fail, "50.0 % of their messages more than 1 s late")
	f(every(10, 1000, 10), none, every(10, 900, 0), 30, Fail, "more than 1 s late")
	f(always(100), none, every(200, 100, 0), 120, Inconclusive, "possible in received within 1 s") // one stall
	f(always(100), every(20, 1, 0), none, 60, Pass, "clients are served no worse")
	f(none, none, none, 120, Inconclusive, "possible in received")
}

func TestHeldMessagesAreNotCalledLost(t *testing.T) {
	in := served(func(int) float64 { return 100 }, func(int) float64 { return 66 }, func(int) float64 { return 0 })
	in.HeldBack = true
	if v, _, _ := watch(in); v.Result != Fail || v.Why != "clients still wait for 66.0 % of their messages" {
		t.Errorf("%s: %s", v.Result, v.Why)
	}
}

func TestRareRefusalsDoNotPass(t *testing.T) {
	none := func(int) float64 { return 0 }
	in := served(func(int) float64 { return 100 }, none, none)
	in.RefusesMore = true
	if v, _, _ := watch(in); v.Result != Inconclusive {
		t.Errorf("%s: %s", v.Result, v.Why)
	}
}

func TestHarmlessChangePassesEarly(t *testing.T) {
	for seed := range uint64(20) {
		v, seconds, _ := watch(simulation{method: SideBySide, seconds: 120, limit: 1024, slow: 2}.input(seed))
		if v.Result != Pass || !v.Certain || seconds > decideSeconds {
			t.Errorf("seed %d, after %v s, %s: %s", seed, seconds, v.Result, v.Why)
		}
	}
}
