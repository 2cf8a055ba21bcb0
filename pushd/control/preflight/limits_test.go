package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
)

// An office has 60 of 100 connections, and one user has 10.
func TestLimitsAreComparedWithTheOpenConnections(t *testing.T) {
	usage := Usage{Groups: func() int64 { return 30 }, Each: func(_ context.Context, visit func(*session.Use)) {
		for i := range 100 {
			visit(&session.Use{Site: netip.AddrFrom4([4]byte{198, 51, 100, byte(max(59, i))}), User: fmt.Sprint(max(9, i)), App: []string{"shop", "chat"}[i%2], Users: 1, Groups: i % 5})
		}
	}}
	f := func(name, before, after, want string) {
		t.Helper()
		got := ""
		for _, r := range usage.Lockouts([]knob.Change{{Name: name, Old: before, New: after}}) {
			got += r.Reason
		}
		if got != want {
			t.Errorf("%s %s: got %q, want %q", name, after, got, want)
		}
	}
	f("conns.address_max", "0", "10", "198.51.100.59 has 60 connections, so 50 would be locked out when they reconnect")
	f("conns.address_max", "0", "60", "")
	f("conns.address_max", "10", "0", "")
	f("conns.address_max", "10", "20", "") // it is less strict
	f("conns.max", "1000", "80", "the node has 100 connections, so 20 would be locked out when they reconnect")
	f("app.shop.conns_max", "0", "45", "the application shop has 50 connections, so 5 would be locked out when they reconnect")
	f("user.sessions_max", "64", "8", "one user has 10 connections, so 2 would be locked out when they reconnect")
	f("conn.groups_max", "64", "3", "20 connections would lose groups when they reconnect")
	f("conn.users_max", "32", "1", "")
	f("groups.max", "65536", "29", "30 groups have members, so clients would be refused groups when they reconnect")
	f("gc.percent", "100", "1", "")
	f("replay.ttl", "1m", "0s", "")
}
