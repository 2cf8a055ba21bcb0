package figures

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestOneClientDoesNotTripAGuard(t *testing.T) {
	for clients, want := range map[int64]bool{1: false, 2: true} {
		var rates guardRates
		rates.update(&Sample{}, 1000)
		s := &Sample{}
		s.DroppedBy, s.Queued.Dropping, s.Connections.Total = map[string]uint64{"overflow": 5000}, clients, 10
		s.Outcomes = []pushdapi.Outcome{{Request: "connect", Refused: 90, Clients: clients, Rate: pushdapi.Windows{S10: 10}, RefusedRate: pushdapi.Windows{S10: 9}}}
		s.Figures = guarded(outcomes(), s)
		rates.update(s, 2000)
		f := s.GuardFigures()
		if (f["drops.10s"] > 0) != want || (f["connect.failing.10s"] == 90) != want {
			t.Errorf("%d failing clients: %v", clients, f)
		}
	}
}
