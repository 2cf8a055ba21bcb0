package health

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestStatusListsUnknownVariables(t *testing.T) {
	node := func(name string, variables ...string) Node {
		return Node{Name: name, Stats: &pushdapi.Stats{Node: name, UnknownVariables: variables}}
	}
	v := &View{Nodes: []Node{node("gw-1", "PUSHD_AUHT", "PUSHD_KONB"), node("gw-2")},
		Keepers: []Keeper{{Status: &keeperapi.Status{ID: "k1", UnknownVariables: []string{"KEEPER_UID"}}}}}
	want := []string{"unknown variables are ignored on k1: KEEPER_UID; correct any that are meant as settings",
		"unknown variables are ignored on gw-1: PUSHD_AUHT, PUSHD_KONB; correct any that are meant as settings"}
	if got := Judge(v).Risks; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
