package health

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

func TestUnfinishedRemoval(t *testing.T) {
	f := func(hosts, keepers int, want bool) {
		t.Helper()
		k := &keeperapi.Status{ID: "a", LeaderID: "a", Hosts: hosts, Members: make([]keeperapi.Member, keepers)}
		risks := Judge(&View{Keepers: []Keeper{{Status: k}}}).Risks
		if strings.Contains(strings.Join(risks, ""), "repeat pushctl nodes remove") != want {
			t.Errorf("%d hosts, %d keepers: %q", hosts, keepers, risks)
		}
	}
	f(4, 4, true)
	f(4, 3, false)
	f(0, 5, false) // set up by hand
}
