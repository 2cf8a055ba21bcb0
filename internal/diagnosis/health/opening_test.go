package health

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestAnOpeningStoreIsNotHealthy(t *testing.T) {
	f := func(ready bool, want string) {
		t.Helper()
		s := &pushdapi.Stats{Node: "gw-1", Checked: true, Inbox: &pushdapi.Inbox{Ready: ready}}
		if r := Judge(&View{Nodes: []Node{{Name: s.Node, Stats: s}}}); r.State != want {
			t.Errorf("store ready %t: %+v", ready, r)
		}
	}
	f(true, StateOK)
	f(false, StateUnknown)
}

// A node registers with the keepers before it listens for clients.
func TestAStartingNodeIsNotHealthy(t *testing.T) {
	v := soundFleet(3)
	v.answered()[1].State = "starting"
	if r := Judge(v); r.State != StateUnknown || len(r.Problems) > 0 {
		t.Errorf("%+v", r)
	}
}
