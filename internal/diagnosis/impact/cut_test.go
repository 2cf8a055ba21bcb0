package impact

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestUsersWhoCannotReturnAfterACut(t *testing.T) {
	traffic := func(users, logins uint32) node {
		return nodeWith("gw-1", users, users).with(key{Kind: kindConnections, Part: "ws"}, users, 0).with(key{Kind: kindLogin}, 2+logins, 0)
	}
	f := func(broken, closed, atOnce, eachStep uint32, want string) *replay {
		t.Helper()
		r, users := newReplay(), 600-broken-closed+atOnce
		r.expect(t, 30, none, traffic(600, 0))
		r.expect(t, 1, none, traffic(users, atOnce).with(key{Kind: pushdapi.RequestClose, Reason: "gone"}, broken, broken).with(key{Kind: kindLeave}, closed, 0))
		for step := 2; step <= 8; step++ {
			users += eachStep
			pattern := want
			if step < reconnectSteps {
				pattern = none
			}
			r.expect(t, 1, pattern, traffic(users, eachStep))
		}
		return r
	}
	f(600, 0, 570, 0, none)   // the proxies restart
	f(600, 0, 200, 50, none)  // the clients have a long backoff
	f(400, 0, 0, 0, none)     // a load test is killed
	f(0, 600, 200, 0, none)   // an event ends, and a third of its users open another page
	f(300, 200, 300, 0, none) // a proxy restarts while an event ends
	r := f(600, 0, 200, 0, `^critical clients_gone: about 400 of 600 users were disconnected .*: 600 connections broke`)
	r.restart(t)
	r.expect(t, 720, `about 350 of 600`, traffic(250, 0))
	r.expect(t, 1, none, traffic(450, 200))
}

// A site that opens an EventSource for each page always has connections that break.
func TestGradualFallIsNoCut(t *testing.T) {
	traffic := func(users, logins uint32) node {
		return nodeWith("gw-1", users, users).with(key{Kind: kindConnections, Part: "ws"}, users/2, 0).with(key{Kind: kindLogin}, logins, 0).
			with(key{Kind: pushdapi.RequestClose, Reason: "gone"}, 30, 40)
	}
	r := newReplay()
	r.expect(t, 30, none, traffic(400, 25))
	for step := range uint32(15) {
		r.expect(t, 1, none, traffic(400-12*step, 32))
	}
}

func TestUsersWhoReturnedMayLeaveLater(t *testing.T) {
	traffic := func(users, logins, broken uint32) node {
		return nodeWith("gw-1", users, users).with(key{Kind: kindConnections, Part: "ws"}, users, 0).with(key{Kind: kindLogin}, logins, 0).
			with(key{Kind: pushdapi.RequestClose, Reason: "gone"}, broken, broken)
	}
	r := newReplay()
	r.expect(t, 30, none, traffic(200, 0, 0))
	r.expect(t, 1, none, traffic(0, 0, 200))
	r.expect(t, 1, none, traffic(200, 200, 0))
	r.expect(t, 4, none, traffic(200, 0, 0))
	r.expect(t, 1, none, traffic(0, 0, 200))
	r.expect(t, windowSteps, none, traffic(0, 0, 0))
}
