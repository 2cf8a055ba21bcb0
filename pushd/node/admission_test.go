package node

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

func TestExceedsFleet(t *testing.T) {
	f := func(name string, member bool, linked int, want bool) {
		t.Helper()
		others := []keeperapi.Peer{{ID: "b-waiting"}}
		for i := range linked {
			others = append(others, keeperapi.Peer{ID: fmt.Sprint("m", i), Address: "host:7405"})
		}
		if got := exceedsFleet(name, member, others); got != want {
			t.Errorf("%s, member %v, beside %d nodes: %v", name, member, linked, got)
		}
	}
	f("z", false, 64, false)
	f("a", false, 65, true)
	f("a", true, 65, false)
	f("z", true, 65, true)
}
