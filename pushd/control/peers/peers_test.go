package peers

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestRingBeginsAfterTheNode(t *testing.T) {
	f := func(node, names, want string) {
		t.Helper()
		var peers []keeperapi.Peer
		for _, name := range names {
			peers = append(peers, keeperapi.Peer{ID: string(name)})
		}
		got := ""
		for _, p := range ringAfter(node, peers) {
			got += p.ID
		}
		if got != want {
			t.Errorf("%s among %s: got %s, want %s", node, names, got, want)
		}
	}
	f("a", "dcb", "bcd")
	f("c", "bda", "dab")
	f("d", "cab", "abc")
	f("a", "", "")
}
