package health

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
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
