package drive

import (
	"net/netip"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestClientAddr(t *testing.T) {
	const plain, secure, proxy = "10.0.0.1:80", "0.0.0.0:443", "10.0.0.1:81"
	f := func(clients []string, given, want string, wantSecure bool) {
		t.Helper()
		s := &pushdapi.Stats{Clients: clients, ClientsProxy: []string{proxy}}
		if clients[0] == secure {
			s.ClientsTLS = clients[:1]
		}
		at, _ := netip.ParseAddrPort(given)
		got, byTLS, err := clientAddr(s, "10.0.0.2:7401", at)
		if (err != nil) != (want == "") || err == nil && (got.String() != want || byTLS != wantSecure) {
			t.Errorf("%v, given %q: %v, TLS %v, %v; want %q, TLS %v", clients, given, got, byTLS, err, want, wantSecure)
		}
	}
	f([]string{secure, proxy, plain}, "", plain, false)
	f([]string{secure, proxy}, "", "10.0.0.2:443", true)
	f([]string{proxy}, "", "", false)
	f([]string{secure, plain}, "10.0.0.1:443", "10.0.0.1:443", true)
	f([]string{secure, plain}, plain, plain, false)
	f([]string{secure}, "192.0.2.1:8443", "192.0.2.1:8443", true)
	f([]string{plain}, "192.0.2.1:8080", "192.0.2.1:8080", false)
}

func TestShadowWithOnlyTLS(t *testing.T) {
	pair := tlstest.New(t).Issue(t.TempDir(), "push.example")
	n, f := shadow(t, func(c *testnode.Config) {
		c.Listen, c.ListenTLS = nil, []string{"127.0.0.1:0"}
		c.TLS.Certs, c.TLS.Keys = []string{pair.Cert}, []string{pair.Key}
	}), newFeed(t)
	d := drive(t, n, f, nil, Options{})
	f.open(teewire.Open{Conn: 1, Users: []string{"a"}})
	f.in(1, `{"type":"login","user":"b"}`)
	n.Eventually("both users", func(s *pushdapi.Stats) bool { return s.Users == 2 })
	f.to("b", `"x"`)
	d.eventually("the message arrives", func(c *Counts) bool { return c.Frames == 1 })
}

func TestSecondReplayIsNotDroppedAsDuplicates(t *testing.T) {
	n := shadow(t, nil)
	for run := range uint64(2) {
		f := newFeed(t)
		d := drive(t, n, f, nil, Options{FreshIDs: true})
		f.open(teewire.Open{Conn: 1, Users: []string{"a"}})
		d.eventually("open", func(c *Counts) bool { return c.Open == 1 })
		for _, id := range []string{"m1", "m1", "m2"} {
			f.publish(teewire.Message{User: []byte("a"), ID: []byte(id), Data: []byte(`1`)})
		}
		d.eventually("two messages arrive", func(c *Counts) bool { return c.Frames == 2 })
		n.Eventually("one duplicate in each run", func(s *pushdapi.Stats) bool { return s.DroppedBy["duplicate"] == run+1 })
		d.finish()
	}
}
