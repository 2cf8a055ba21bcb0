package health

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestSurvival(t *testing.T) {
	f := func(hosts, keepers, working, inSync int, want string) {
		t.Helper()
		k, store := &keeperapi.Status{ID: "a", LeaderID: "a", Hosts: hosts}, &pushdapi.StoreState{Leader: "a"}
		for i := range keepers {
			k.Members = append(k.Members, keeperapi.Member{Voter: true, OK: i < working})
			store.Replicas = append(store.Replicas, pushdapi.ReplicaState{Node: "abc"[i : i+1], InSync: i < inSync})
		}
		if hosts > keepers {
			k.Spares = []string{"d"}
		}
		v := &View{Keepers: []Keeper{{Status: k}}, Nodes: []Node{{Name: "a", Stats: &pushdapi.Stats{Node: "a", Inbox: &pushdapi.Inbox{State: store}}}}}
		if got := Survival(v); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	f(0, 3, 3, 3, "")
	f(3, 3, 3, 3, "the loss of any one host")
	f(4, 3, 3, 3, "the loss of any one host; spare: d")
	f(3, 3, 3, 2, "no loss of a host is safe: 2 replicas in sync")
	f(3, 3, 2, 3, "no loss of a host is safe: 2 working keepers")
	f(1, 1, 1, 1, "no loss of a host is safe: 1 working keeper, 1 replica in sync")
}

func TestAdviceForADeadHost(t *testing.T) {
	f := func(hosts, keepers int, successor, want string) {
		t.Helper()
		k := &keeperapi.Status{ID: "b", LeaderID: "b", Hosts: hosts}
		if hosts > 0 {
			k.HostStates = []keeperapi.HostStatus{{Name: "a", State: keeperapi.HostMember, Successor: successor}}
		}
		for i := range keepers {
			k.Members = append(k.Members, keeperapi.Member{ID: "abc"[i : i+1], Voter: true, Known: true, OK: i > 0})
		}
		_, got, _ := strings.Cut(keepersDown(&View{Keepers: []Keeper{{Status: k}}})[0].Message, "will not return, run ")
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	f(5, 3, "e", "pushctl nodes remove a, and e takes over")
	f(3, 3, "", "pushctl nodes remove a, and add a host with pushctl invite")
	f(2, 2, "", "") // the keepers cannot record a removal
	f(0, 3, "", "") // the fleet was set up by hand
}
