package app

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

func TestGateOf(t *testing.T) {
	type gate struct {
		addr string
		tls  bool
	}
	none := gate{} // but an error that says what to do
	ask := func(c *pushdapi.Client, needTLS bool) (g gate) {
		t.Helper()
		var err error
		if g.addr, g.tls, err = GateOf(t.Context(), c, needTLS); (err != nil) != (g == none) {
			t.Errorf("%v, %v", g, err)
		}
		return g
	}
	// As far as a node has them.
	secure, proxied := []string{"0.0.0.0:443", "10.0.0.1:443", "10.0.0.1:444"}, []string{"10.0.0.1:7402", "10.0.0.1:444"}
	f := func(clients []string, plain, byTLS gate) {
		t.Helper()
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			apptest.Answer(w, pushdapi.Stats{Clients: clients, ClientsTLS: secure, ClientsProxy: proxied})
		}))
		defer s.Close()
		for prefer, want := range map[bool]gate{false: plain, true: byTLS} {
			if got := ask(pushdapi.New(s.Listener.Addr().String(), pushdapi.Options{}), prefer); got != want {
				t.Errorf("a node with clients at %q, TLS needed %t: %v, want %v", clients, prefer, got, want)
			}
		}
	}
	same := func(clients []string, want gate) { t.Helper(); f(clients, want, want) }
	plain := func(clients []string, want gate) { t.Helper(); f(clients, want, none) }
	same(nil, gate{GateDefault, false})
	plain([]string{"127.0.0.1:7500", "127.0.0.1:7600"}, gate{"127.0.0.1:7500", false})
	plain([]string{"[::]:7500"}, gate{"127.0.0.1:7500", false})
	plain([]string{"0.0.0.0:7500"}, gate{"127.0.0.1:7500", false})
	plain([]string{"[2001:db8::1]:7500"}, gate{"[2001:db8::1]:7500", false})
	plain([]string{"nonsense", "10.0.0.1:7500"}, gate{"10.0.0.1:7500", false})
	same([]string{"0.0.0.0:443"}, gate{"127.0.0.1:443", true})
	plain([]string{"10.0.0.1:7402", "10.0.0.1:7500"}, gate{"10.0.0.1:7500", false})
	same([]string{"10.0.0.1:444", "10.0.0.1:443"}, gate{"10.0.0.1:443", true})
	same([]string{"10.0.0.1:7402", "10.0.0.1:444"}, none)
	same([]string{"10.0.0.1:443", "10.0.0.1:7500"}, gate{"10.0.0.1:443", true})
	f([]string{"0.0.0.0:443", "0.0.0.0:7500"}, gate{"127.0.0.1:7500", false}, gate{"127.0.0.1:443", true})
	dead := pushdapi.New(filepath.Join(t.TempDir(), "none.sock"), pushdapi.Options{})
	if got := ask(dead, true); got != (gate{GateDefault, false}) {
		t.Errorf("a node that is dead: %v", got)
	}
	for addr, want := range map[string]string{"/run/x.sock": "127.0.0.1", "gw-1:7401": "gw-1", "gw-1": "gw-1", "[::1]:7401": "::1"} {
		if got := hostOf(addr); got != want {
			t.Errorf("hostOf(%q) = %q, want %q", addr, got, want)
		}
	}
}
