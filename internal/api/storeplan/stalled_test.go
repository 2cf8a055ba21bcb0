package storeplan

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// TestStalledReplica has replicas on a, b and c, of which c cannot write, and the spare d.
func TestStalledReplica(t *testing.T) {
	fleet, store := &Fleet{NewID: func() string { return "new" }}, keeperapi.Store{Generation: 1, Copies: 3}
	for _, name := range []string{"a", "b", "c"} {
		offer := keeperapi.StoreOffer{Dir: name, Data: keeperapi.DataReplica, Inbox: 3, Joined: true}
		fleet.Nodes = append(fleet.Nodes, Node{Name: name, Stalled: name == "c", StoreOffer: offer})
		store.Replicas = append(store.Replicas, keeperapi.Replica{Node: name, Dir: name})
	}
	fleet.Nodes = append(fleet.Nodes, Node{Name: "d", StoreOffer: keeperapi.StoreOffer{Dir: "d", Inbox: 3, Joined: true}})
	record := &keeperapi.Stores{ID: "id", Revision: 1, Shards: []keeperapi.Store{store}}
	f := func(node, want, holders string) {
		t.Helper()
		effect, no := Removal(record, fleet, node, "")
		if no != nil {
			effect = no.Message
		}
		next, _ := HandOver(record, fleet, node)
		if got := strings.Join(next.Of("").Names(), ""); !strings.Contains(effect, want) || got != holders {
			t.Errorf("%s: %q and replicas on %s, want %q and %s", node, effect, got, want, holders)
		}
	}
	f("b", "the replica on c cannot write", "abc")
	f("c", "moves to d", "abd")
}

// TestHostStaysUntilItsSuccessorIsFull hands the replica of c over to d, and then stops one of the other hosts.
func TestHostStaysUntilItsSuccessorIsFull(t *testing.T) {
	for _, stopped := range []string{"b", "d"} {
		fleet := &Fleet{NewID: func() string { return "new" }}
		for _, name := range []string{"a", "b", "c", "d"} {
			if name != stopped {
				fleet.Nodes = append(fleet.Nodes, Node{Name: name, StoreOffer: keeperapi.StoreOffer{Dir: name, Data: keeperapi.DataReplica, Inbox: 3, Joined: true}})
			}
		}
		replicas := []keeperapi.Replica{{Node: "a", Dir: "a"}, {Node: "b", Dir: "b"}, {Node: "d", Dir: "d", Filling: 2}}
		record := &keeperapi.Stores{ID: "id", Revision: 2, Shards: []keeperapi.Store{{Generation: 1, Copies: 3, Replicas: replicas}}}
		if _, no := Removal(record, fleet, "c", ""); no == nil || !strings.Contains(no.Message, "so c must stay") {
			t.Errorf("while %s is down: got %v", stopped, no)
		}
		replicas[2].Filling = 0
		if _, no := Removal(record, fleet, "c", ""); no != nil {
			t.Errorf("after the copy, while %s is down: got %v", stopped, no)
		}
	}
}
