package figures

import (
	"math"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestHandledFollowsTheMessagesBetweenReceipts(t *testing.T) {
	var rates serviceRates
	var totals pushdapi.ServiceTotals
	var now uint32
	run := func(seconds int, age float64) (s *pushdapi.Service) {
		for range seconds {
			now += 1000
			totals.Add(&pushdapi.ServiceTotals{Delivered: 30, AgeSeconds: 30 * age})
			s = rates.update(now, &totals)
		}
		return s
	}
	expect := func(what string, got, want float64) {
		t.Helper()
		if math.Abs(got-want) > 0.1*want {
			t.Errorf("%s: got %g s, want %g s", what, got, want)
		}
	}
	expect("before a receipt", run(25, 0.01).Handled.S100, 0)
	totals.Add(&pushdapi.ServiceTotals{Receipted: 750, AfterWriteSeconds: 750 * 0.1})
	expect("20 s after a receipt", run(20, 0.01).Handled.S1, 0.11)
	expect("while clients reconnect and send no receipt", run(40, 4).Handled.S10, 4.1)
	s := run(10, 0.01)
	expect("after their return", s.Handled.S1, 0.11)
	s.Add(&pushdapi.Service{Delivered: s.Delivered})
	expect("beside an application without receipts", s.Handled.S1, 0.11)
}
