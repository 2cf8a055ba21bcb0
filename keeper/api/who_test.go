package api

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// A closed socket stands for another user's socket, which only root could create.
func TestKeeperChecksTheLocalUser(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	m, s := newSolo(t, func() keeperapi.Time { return 1000 })
	var via string
	f := func(caller, token string, role keeperapi.Role) {
		t.Helper()
		for _, route := range s.routes() {
			route.serve = func(http.ResponseWriter, *http.Request, identity) error { return nil }
			r := httptest.NewRequestWithContext(ConnContext(ViaLoopback)(t.Context(), server), route.method, "http://127.0.0.1"+route.path, nil)
			r.Header.Set("Authorization", "Bearer "+token)
			if via != "" {
				r.Header.Set("Via", via)
			}
			w, want := httptest.NewRecorder(), http.StatusUnauthorized
			if route.role == "" || route.path == "/metrics" || role.Allows(route.role) {
				want = http.StatusOK
			}
			s.guarded(route).ServeHTTP(w, r)
			if w.Code != want {
				t.Fatalf("%s: %s %s: %d, want %d", caller, route.method, route.path, w.Code, want)
			}
		}
	}
	f("the keeper's user", "", keeperapi.RoleAdmin)
	via = "1.1 proxy"
	f("a proxy of the keeper's user", "", "")
	via = ""
	client.Close()
	server.Read(make([]byte, 1)) // until the close has arrived
	f("an unknown user", "", "")
	m.setToken(t, keeperapi.TokenSet{Name: "admin", Role: "admin"})
	f("an unknown user with a token", "admin", keeperapi.RoleAdmin)
	via = "1.1 proxy"
	f("a proxy with a token", "admin", keeperapi.RoleAdmin)
}
