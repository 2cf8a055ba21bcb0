package nodes

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestNodeThatReturnsJustBeforeItsRemovalStaysListed(t *testing.T) {
	var p Peers
	p.Lead()
	start, connected := time.Now(), false
	hello := func() { p.meet(&keeperapi.Peer{Address: "a:7405"}, "a", "1", "secret") }
	f := func(at time.Duration, leases map[string]bool, want bool) {
		t.Helper()
		p.Sweep(leases, func(string) bool { return connected }, start.Add(at))
		if _, listed := p.all["a"]; listed != want {
			t.Fatalf("listed after %v: %t, want %t", at, listed, want)
		}
	}
	hello()
	f(0, nil, true)
	hello()
	f(upgradeMax+time.Millisecond, nil, true) // the new lease is not committed yet
	f(2*upgradeMax, map[string]bool{"a": true}, true)
	f(3*upgradeMax, nil, true)
	f(5*upgradeMax, nil, false)

	hello()
	connected = true
	f(6*upgradeMax, nil, true)
	f(20*upgradeMax, nil, true) // however long the commit takes
	connected = false
	f(21*upgradeMax, nil, false)
}
