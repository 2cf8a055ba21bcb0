package impact

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

func TestUsualHarmForgetsAnIncident(t *testing.T) {
	var h harmHistory
	run := func(steps int, unserved float64, incident bool) keeperapi.Harm {
		for range steps {
			h.add([]keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Part: unserved, Of: 100}}}, incident)
		}
		return h.now[0]
	}
	run(60, 2, false)
	for range 2 {
		run(6, 40, false) // the incident has not been found yet
		if got := run(60, 40, true); !got.Incident || got.Usual < 0.39 {
			t.Errorf("during the incident: %+v", got)
		}
		if got := run(1, 2, false); got.Incident || got.Usual < 0.019 || got.Usual > 0.021 {
			t.Errorf("after the incident: %+v", got)
		}
	}
}

func TestIncidentOfAnotherNodeLeavesTheReferenceAlone(t *testing.T) {
	impact := &pushdapi.Impact{Acknowledged: []pushdapi.Incident{{Nodes: []string{"gw-1"}}}}
	if !inIncident(&pushdapi.Stats{Node: "gw-1", Impact: impact}) || inIncident(&pushdapi.Stats{Node: "gw-2", Impact: impact}) {
		t.Error("only gw-1 is part of the incident")
	}
}
