package ports

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/security/localuser"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

// stranger stands for another user's connection, which only root could make: the kernel does not know its peer.
type stranger struct{ net.Conn }

func (stranger) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func TestAccessToThePrivatePort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	own, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	h := Handlers{Tokens: access.NewBook("", slog.New(slog.DiscardHandler)), All: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := access.From(r.Context()).NeedRole(keeperapi.RolePublish); err != nil {
			access.Refuse(w, err)
		}
	})}
	h.Tokens.Replace([]keeperapi.Token{
		{Name: "backend", Role: keeperapi.RolePublish, Hash: keeperapi.HashToken("backend")},
		{Name: "reader", Role: keeperapi.RoleRead, Hash: keeperapi.HashToken("reader")},
	})
	f := func(auth string, c net.Conn, path, token string, want int, headers ...string) {
		t.Helper()
		r, w := httptest.NewRequestWithContext(access.Loopback(t.Context(), c), "GET", path, nil), httptest.NewRecorder()
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		for _, name := range headers {
			r.Header.Set(name, "192.0.2.1")
		}
		h.private(&config.Config{Settings: nodeconfig.Settings{Auth: auth}}).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("auth %s, %T, %s, token %q, headers %q: %d %s, want %d", auth, c, path, token, headers, w.Code, w.Body, want)
		}
	}
	other := stranger{own}
	f(nodeconfig.AuthNone, other, "/v1/inbox", "", http.StatusOK)
	for _, auth := range []string{nodeconfig.AuthNone, nodeconfig.AuthJWT} {
		f(auth, own, "/v1/inbox", "guessed", http.StatusUnauthorized)
		f(auth, own, "/v1/inbox", "reader", http.StatusForbidden)
		for _, header := range localuser.ProxyHeaders() {
			f(auth, own, "/v1/inbox", "", http.StatusUnauthorized, header)
			f(auth, own, "/v1/inbox", "reader", http.StatusForbidden, header)
			f(auth, own, "/v1/inbox", "backend", http.StatusOK, header)
			f(auth, own, "/readyz", "", http.StatusOK, header)
		}
	}
	for _, auth := range []string{nodeconfig.AuthJWT, nodeconfig.AuthCert, nodeconfig.AuthPusher} {
		f(auth, own, "/v1/inbox", "", http.StatusOK)
		f(auth, other, "/v1/inbox", "", http.StatusUnauthorized)
		f(auth, other, "/debug/pprof/heap", "", http.StatusUnauthorized)
		f(auth, other, "/v1/inbox", "guessed", http.StatusUnauthorized)
		f(auth, other, "/v1/inbox", "reader", http.StatusForbidden)
		f(auth, other, "/v1/inbox", "backend", http.StatusOK)
		for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
			f(auth, other, path, "", http.StatusOK)
		}
	}
}
