package state

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestRecoveryWatchesLostHostsAndAwaitsNodes(t *testing.T) {
	trust := Trust{
		Hosts:  map[string]Host{"survivor": {Keeper: true, NodeHas: 7}, "node": {NodeHas: 7}},
		Former: make([]keeperapi.FormerHost, formerMax),
	}
	trust.replace(keeperapi.FormerHost{Name: "lost"})
	if len(trust.Former) != formerMax || trust.Former[0].Name != "lost" {
		t.Errorf("%d hosts are watched, and the first is %q", len(trust.Former), trust.Former[0].Name)
	}
	if trust.Hosts["node"].NodeHas != 0 || trust.Hosts["survivor"].NodeHas != 7 {
		t.Errorf("only the host without a keeper must report again: %+v", trust.Hosts)
	}
}
