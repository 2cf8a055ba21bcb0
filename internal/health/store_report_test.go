package health

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestStoreReportShowsACopyAndASpare(t *testing.T) {
	v := soundFleet(4)
	state := &pushdapi.StoreState{Leader: "gw-1", Replicas: []pushdapi.ReplicaState{{Node: "gw-1", InSync: true}, {Node: "gw-2", InSync: true}, {Node: "gw-4"}}}
	for i, s := range v.answered() {
		s.Inbox, s.StoreDisk = &pushdapi.Inbox{Ready: true, State: state}, &pushdapi.StoreDisk{}
		s.Engine = &pushdapi.Engine{StoreBytes: []int64{1000, 900, 0, 250}[i]}
	}
	r := JudgeStore(v)
	if len(r.Replicas) != 3 || r.Replicas[1].Copied != nil || r.Replicas[2].Copied == nil || *r.Replicas[2].Copied != 0.25 || !slices.Equal(r.Spares, []string{"gw-3"}) {
		t.Errorf("%+v", r)
	}
}
