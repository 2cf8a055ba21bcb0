package engine

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestLostMember(t *testing.T) {
	listed := []keeperapi.Peer{{ID: "b", Copies: "b:7406"}, {ID: "new", Copies: "new:7406"}, {ID: "slow", Copies: "slow:7406"}, {ID: "gateway"}}
	up := func(name string) *server.PeerInfo {
		return &server.PeerInfo{Name: name, Current: true, Active: time.Millisecond}
	}
	silent := func(name string, d time.Duration) *server.PeerInfo { return &server.PeerInfo{Name: name, Active: d} }
	f := func(leading time.Duration, want string, followers ...*server.PeerInfo) {
		t.Helper()
		got := ""
		if lost := lostMember(followers, listed, leading); lost != nil {
			got = lost.Name
		}
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	f(time.Hour, "dead", up("b"), up("new"), silent("dead", lostAfter))
	f(time.Hour, "gateway", up("b"), up("new"), silent("gateway", lostAfter)) // restarted without --inbox
	f(time.Hour, "dead", up("b"), up("new"), silent("dead", 0))
	f(time.Second, "", up("b"), up("new"), silent("dead", 0))
	f(time.Hour, "", up("b"), up("new"), silent("dead", lostAfter-1))
	f(time.Hour, "", up("b"), silent("dead", time.Hour))
	f(time.Hour, "", up("b"), silent("new", time.Hour), silent("dead", time.Hour))
	f(time.Hour, "", up("b"), up("new"), silent("slow", time.Hour))
}
