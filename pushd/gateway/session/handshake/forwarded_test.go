package handshake_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestForwardedAddressCountsFromTrustedProxyOnly(t *testing.T) {
	knobs := []string{"conns.address_max", "1", "conns.deny", "203.0.113.0/24"}
	r := sessiontest.New(t, knobs...)
	f := func(header string, status int) {
		t.Helper()
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoStream, "user=u", header))
		c.Response(status)
	}
	f("X-Forwarded-For: 192.0.2.1", http.StatusOK)
	f("X-Forwarded-For: 2001:db8::1", http.StatusOK)
	f("Forwarded: for=192.0.2.1", http.StatusTooManyRequests)
	f("X-Forwarded-For: 192.0.2.3, 203.0.113.9, 127.0.0.1", http.StatusForbidden)
	f("X-Forwarded-For: 203.0.113.9, 192.0.2.4", http.StatusOK)

	r = sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Networks.Proxies = nil }, knobs...)
	f("X-Forwarded-For: 203.0.113.9", http.StatusOK)
	f("X-Forwarded-For: 192.0.2.1", http.StatusTooManyRequests)
}

// A proxy sends the polls of different clients over one connection.
func TestForwardedAddressIsPerRequest(t *testing.T) {
	r := sessiontest.New(t, "conns.deny", "203.0.113.0/24")
	c := r.Raw()
	c.Send(sessiontest.Request(push.ProtoStream, "user=ann&poll=60", "X-Forwarded-For: 192.0.2.1"))
	r.Eventually("the poll waits", r.Waiting(1))
	r.Send("ann", "1", slab.Meta{})
	c.Answer()
	c.Send(sessiontest.Request(push.ProtoStream, "user=bob&poll=60", "X-Forwarded-For: 203.0.113.9"))
	c.Response(http.StatusForbidden)
}

func TestRefusedUpgradesCountByTheirForwardedAddress(t *testing.T) {
	r := sessiontest.New(t)
	r.Node.Meters.Outcomes.Admitted(netip.MustParseAddr("192.0.2.99"), "other")
	for i := range 5 {
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoStream, fmt.Sprint("user=u", i), "Sec-WebSocket-Key: x", fmt.Sprint("X-Forwarded-For: 192.0.2.", i+1)))
		c.Response(http.StatusBadRequest)
	}
	if got := r.Node.Meters.Outcomes.Failures(); len(got) != 1 || got[0].Reason != "upgrade" || len(got[0].Users) != 5 {
		t.Errorf("got %+v, want 5 users with the reason upgrade", got)
	}
}
