package health

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestFleetWithoutNodes(t *testing.T) {
	v := soundFleet(0)
	if got := Judge(v).State; got != pushdapi.SeverityCritical {
		t.Errorf("a fleet without nodes is %s", got)
	}
	v.Unseen = []string{"the nodes"}
	if got := Judge(v).State; got != StateUnknown {
		t.Errorf("a fleet whose nodes were not listed is %s", got)
	}
}

func TestUpgradedNodeIsNotListedAtOnce(t *testing.T) {
	v := soundFleet(0)
	k := v.BestKeeper()
	k.Embedded, k.Members = true, k.Members[:1]
	for uptime, want := range map[int64]string{500: StateUnknown, 60_000: pushdapi.SeverityCritical} {
		k.UptimeMS = uptime
		if got := Judge(v).State; got != want {
			t.Errorf("after %d ms, the fleet is %s", uptime, got)
		}
	}
}
