package session

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/push"
)

// An address may have so many connections, behind a proxy those that it names; each
// that ends makes room, and no entry outlives them.
func TestConnectionsOfAnAddressAreBounded(t *testing.T) {
	r := startRig(t, true, "conns.address_max", "2")
	from := r.from
	first := from("192.0.2.7", 200)
	open := []*raw{from("192.0.2.7", 200), from("192.0.2.8", 200), from("2001:db8::1", 200), from("2001:db8::2", 200), from("2001:db8:0:1::1", 200)}
	from("192.0.2.7", 429).reset()
	from("2001:db8::3", 429).reset()
	first.reset()
	r.eventually("one gone", func() bool { return r.table.Live() == len(open) })
	open = append(open, from("192.0.2.7", 200))
	if _, err := r.knobs.Set("conns.address_max", "0", "test", ""); err != nil {
		t.Fatal(err)
	}
	open = append(open, from("192.0.2.7", 200))
	for _, c := range open {
		c.reset()
	}
	r.eventually("all gone", func() bool { return r.table.Live() == 0 })
	if n := len(r.s.Addresses.Of); n != 0 {
		t.Errorf("%d addresses left", n)
	}
}

// from connects a client of an address through a proxy.
func (r *rig) from(address string, status int) *raw {
	r.t.Helper()
	c := r.raw()
	family := "TCP4"
	if strings.Contains(address, ":") {
		family = "TCP6"
	}
	c.write("PROXY " + family + " " + address + " " + address + " 5555 443\r\n" + request(push.ProtoStream, "user=u"))
	resp := c.response(status)
	if status == 429 && resp.Header.Get("Retry-After") == "" {
		r.t.Error("nothing says when to come back")
	}
	return c
}

func TestAddressesAreDenied(t *testing.T) {
	r := startRig(t, true, "conns.deny", "::ffff:192.0.2.7 2001:db8::/32", "heartbeat.ws.interval", "1s")
	r.from("192.0.2.7", 403)
	r.from("2001:db8:1::1", 403)
	before := r.from("198.51.100.1", 200)
	r.turn("conns.allow", "192.0.2.0/24")
	r.from("192.0.2.8", 200)
	r.from("192.0.2.7", 403)
	r.from("198.51.100.1", 403)
	r.from("127.0.0.1", 200) // the proxy itself
	if rest := before.rest(); !strings.Contains(rest, `"code":4110`) {
		t.Errorf("who was connected reads %q", rest)
	}
}
