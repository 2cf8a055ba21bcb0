package health

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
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

func TestStoreIsNotOKWithoutAReplica(t *testing.T) {
	f := func(inSync bool, want string) {
		t.Helper()
		v := soundFleet(3)
		for _, s := range v.answered() {
			s.Inbox = &pushdapi.Inbox{Ready: true, State: &pushdapi.StoreState{Leader: "gw-1",
				Replicas: []pushdapi.ReplicaState{{Node: "gw-1", InSync: true}, {Node: "gw-2", InSync: true}, {Node: "gw-3", InSync: inSync}}}}
		}
		if all := Judge(v).Components; !slices.ContainsFunc(all, func(c Component) bool { return c.Name == Store && c.State == want }) {
			t.Errorf("the store is not %s: %+v", want, all)
		}
	}
	f(true, StateOK)
	f(false, StateUnknown) // no node reports store_degraded yet
}

func TestStoreReportShowsEachShard(t *testing.T) {
	v, shards := soundFleet(3), []pushdapi.ShardAccess{{Name: "main"}, {Name: "eu"}, {Name: "lost"}}
	for i, s := range v.answered() {
		leader := []string{"gw-1", "gw-2", "gw-1"}[i] // the third node is a gateway
		s.Inbox = &pushdapi.Inbox{Ready: true, Shard: []string{"", "eu", ""}[i], Shards: shards,
			State: &pushdapi.StoreState{Leader: leader, BytesMax: 1, Replicas: []pushdapi.ReplicaState{{Node: leader, InSync: true}}}}
	}
	r := JudgeStore(v)
	if r.Shard != "main" || r.Leader != "gw-1" || len(r.Shards) != 2 || r.Shards[0].Leader != "gw-2" || r.State == StateOK {
		t.Errorf("%+v", r)
	}
	if got, want := sumStore(v), "3 shards, 2 of 2 replicas in sync, 0 B; no leader is responding for lost"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
