package drive

import (
	"net/netip"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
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
