package node

import (
	"net/netip"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

func TestSuccessorMayNarrowOrWidenAListener(t *testing.T) {
	f := func(want bool, old string, next ...string) {
		t.Helper()
		n, h := &Node{asked: map[*reactor.Listener]string{}}, &upgrade.Predecessor{}
		h.Listeners = []handover.Listener{{Asked: old, Addr: old}}
		for _, addr := range next {
			l := &reactor.Listener{Addr: netip.MustParseAddrPort(addr)}
			n.listen, n.asked[l] = append(n.listen, l), addr
		}
		if n.addresses(h); n.listen[0].Replaces != want {
			t.Errorf("%s to %s: want Replaces = %v", old, next, want)
		}
	}
	f(true, "[::]:7400", "127.0.0.1:7400")
	f(true, "127.0.0.1:7400", "0.0.0.0:7400")
	f(false, "[::]:7400", "127.0.0.1:7402")
	f(false, "127.0.0.1:7400", "127.0.0.2:7400")
	f(false, "[::]:7400", "127.0.0.1:7400", "[::]:7400")
}
