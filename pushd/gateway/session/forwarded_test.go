package session

import (
	"net/http"
	"testing"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestForwardedAddressCountsFromTrustedProxyOnly(t *testing.T) {
	knobs := []string{"conns.address_max", "1", "conns.deny", "203.0.113.0/24"}
	r := newRig(t, knobs...)
	f := func(header string, status int) {
		t.Helper()
		c := r.raw()
		c.write(request(push.ProtoStream, "user=u", header))
		c.response(status)
	}
	f("X-Forwarded-For: 192.0.2.1", http.StatusOK)
	f("X-Forwarded-For: 2001:db8::1", http.StatusOK)
	f("Forwarded: for=192.0.2.1", http.StatusTooManyRequests)
	f("X-Forwarded-For: 192.0.2.3, 203.0.113.9, 127.0.0.1", http.StatusForbidden)
	f("X-Forwarded-For: 203.0.113.9, 192.0.2.4", http.StatusOK)

	r = startRigWith(t, false, func(s *conn.Shared) { s.ProxyTrusted = nil }, knobs...)
	f("X-Forwarded-For: 203.0.113.9", http.StatusOK)
	f("X-Forwarded-For: 192.0.2.1", http.StatusTooManyRequests)
}

// A proxy sends the polls of different clients over one connection.
func TestForwardedAddressIsPerRequest(t *testing.T) {
	r := newRig(t, "conns.deny", "203.0.113.0/24")
	c := r.raw()
	c.write(request(push.ProtoStream, "user=ann&poll=60", "X-Forwarded-For: 192.0.2.1"))
	r.eventually("the poll waits", r.waiting(1))
	r.send("ann", "1", slab.Meta{})
	c.answer()
	c.write(request(push.ProtoStream, "user=bob&poll=60", "X-Forwarded-For: 203.0.113.9"))
	c.response(http.StatusForbidden)
}
