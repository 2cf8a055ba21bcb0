package keeperapi

import (
	"strings"
	"testing"
)

func TestPlacementNeedsItsNodes(t *testing.T) {
	nodes := []PlacedNode{{Node: "a", Region: "us", Replicas: 1}, {Node: "b", Region: "eu", Shard: "eu-1", Replicas: 1}, {Node: "c", Shard: "half", Replicas: 3}}
	f := func(nodes []PlacedNode, behind []string, action, shard, region, want string) {
		t.Helper()
		err := (&PlacementStatus{Nodes: nodes, Behind: behind}).Check(&PlacementChange{Action: action, Shard: shard, Region: region})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s %q %q: %v, want %q", action, shard, region, err, want)
		}
	}
	f(nodes, nil, PlaceAddShard, "eu-1", "", "")
	f(nodes, nil, PlaceAddShard, "half", "", "has 1 running nodes")
	f(nodes, nil, PlaceAddShard, "none", "", "has 0 running nodes")
	f(nodes[1:], nil, PlaceAddShard, "eu-1", "", "the main shard has no running node")
	f(nodes, nil, PlaceBegin, "eu-1", "eu", "")
	f(nodes, nil, PlaceBegin, "", "us", "")
	f(nodes, nil, PlaceBegin, "", "eu", "a of the shard main is not in the region eu")
	f(nodes, nil, PlaceBegin, "eu-1", "asia", "no node is in the region")
	f(nodes, []string{"c"}, PlaceFinish, "", "", "c has not confirmed")
	f(nodes, []string{"c"}, PlaceCancel, "", "", "")
}
