package experiment

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

func TestMemoryIsTheProcesssOwn(t *testing.T) {
	r := readingOf(&pushdapi.Stats{Memory: pushdapi.Memory{PSSBytes: 500, OwnBytes: 200}, Connections: pushdapi.Connections{Total: 10}}, 1)
	if a := ofReadings()[verdict.MemoryPerConn](&r, &r); a.ratio() != 20 {
		t.Errorf("%g bytes a connection, want 20", a.ratio())
	}
}

func TestDropsOfSilentClientsAreLosses(t *testing.T) {
	control := pushdapi.Stats{Service: &pushdapi.Service{}}
	tried := pushdapi.Stats{Service: &pushdapi.Service{}, DroppedBy: map[string]uint64{"overflow": 150, "closed": 40, "coalesced": 9}}
	tried.Service.Totals = pushdapi.ServiceTotals{Owed: 3, LostBy: map[string]uint64{"overflow": 1, pushdapi.LostInGap: 2}}
	lost, why := readingOf(&tried, 1).lost, cause(&drive.Counts{}, &drive.Counts{}, &control, &tried)
	if lost != 152 || why != "their queues overflow" {
		t.Errorf("%g messages are lost, because %q", lost, why)
	}
}
