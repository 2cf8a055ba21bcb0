package conn_test

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// An address may have so many connections, behind a proxy those that it names; each
// that ends makes room, and no entry outlives them.
func TestConnectionsOfAnAddressAreBounded(t *testing.T) {
	r := sessiontest.Start(t, true, "conns.address_max", "2")
	first := from(r, "192.0.2.7", 200)
	open := []*sessiontest.Raw{from(r, "192.0.2.7", 200), from(r, "192.0.2.8", 200), from(r, "2001:db8::1", 200), from(r, "2001:db8::2", 200), from(r, "2001:db8:0:1::1", 200)}
	from(r, "192.0.2.7", 429).Reset()
	from(r, "2001:db8::3", 429).Reset()
	first.Reset()
	r.Eventually("one gone", func() bool { return r.Table.Live() == len(open) })
	open = append(open, from(r, "192.0.2.7", 200))
	if _, err := r.Knobs.Set("conns.address_max", "0", "test", ""); err != nil {
		t.Fatal(err)
	}
	open = append(open, from(r, "192.0.2.7", 200))
	for _, c := range open {
		c.Reset()
	}
	r.Eventually("all gone", func() bool { return r.Table.Live() == 0 })
	if n := r.Node.Counts.Addresses.Len(); n != 0 {
		t.Errorf("%d addresses left", n)
	}
}

// from connects a client of an address through a proxy.
func from(r *sessiontest.Rig, address string, status int) *sessiontest.Raw {
	r.T.Helper()
	c := r.Raw()
	family := "TCP4"
	if strings.Contains(address, ":") {
		family = "TCP6"
	}
	c.Send("PROXY " + family + " " + address + " " + address + " 5555 443\r\n" + sessiontest.Request(push.ProtoStream, "user=u"))
	resp := c.Response(status)
	if status == 429 && resp.Header.Get("Retry-After") == "" {
		r.T.Error("nothing says when to come back")
	}
	return c
}

func TestAddressesAreDenied(t *testing.T) {
	r := sessiontest.Start(t, true, "conns.deny", "::ffff:192.0.2.7 2001:db8::/32", "heartbeat.ws.interval", "1s")
	from(r, "192.0.2.7", 403)
	from(r, "2001:db8:1::1", 403)
	before := from(r, "198.51.100.1", 200)
	r.SetKnob("conns.allow", "192.0.2.0/24")
	from(r, "192.0.2.8", 200)
	from(r, "192.0.2.7", 403)
	from(r, "198.51.100.1", 403)
	from(r, "127.0.0.1", 200) // the proxy itself
	if rest := before.Rest(); !strings.Contains(rest, `"code":4110`) {
		t.Errorf("who was connected reads %q", rest)
	}
}
