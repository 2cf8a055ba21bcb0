package feed

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestGatewayPrefersAReachableForwarder(t *testing.T) {
	f := func(reachable, want string) {
		t.Helper()
		g := &Gateway{}
		g.client = &streams.Client{}
		g.config.Peers = func() (_, _ []string) { return []string{"a", "b"}, nil }
		g.config.Reaches = func(node string) bool { return node == reachable }
		if got := g.choose(1) + g.choose(2); got != want {
			t.Errorf("with %q reachable: chose %s, want %s", reachable, got, want)
		}
	}
	f("a", "aa")
	f("", "ba")
}
