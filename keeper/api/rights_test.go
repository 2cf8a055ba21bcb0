package api

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// setToken makes or removes a token whose secret is its name.
func (m *solo) setToken(t *testing.T, set keeperapi.TokenSet) {
	t.Helper()
	if !set.Remove {
		set.Hash = keeperapi.HashToken(set.Name)
	}
	if r, err := m.Propose(t.Context(), state.Command{Op: state.OpToken, Body: set}); err != nil || r.Error != nil {
		t.Fatal(err, r.Error)
	}
}

// TestRightsOfEveryRoute passes every token through the guard of every route. A route without a row fails.
func TestRightsOfEveryRoute(t *testing.T) {
	allowed := map[string][]string{}
	for tokens, routes := range map[string][]string{
		"unknown shop publish read operate admin": {"GET /healthz", "GET /readyz", "POST /v1/enroll", "POST /v1/renew", "POST /v1/replaced", "POST /v1/restored"},
		"read operate admin": {"GET /metrics", "GET /v1/status", "GET /v1/where", "GET /v1/whoami", "GET /v1/placement", "GET /v1/stores", "GET /v1/knobs", "GET /v1/knobs/{name}",
			"GET /v1/knobs/{name}/history", "GET /v1/knobs/{name}/explain", "GET /v1/freezes", "GET /v1/rollouts", "GET /v1/rollouts/{id}",
			"GET /v1/nodes", "GET /v1/stopped", "GET /v1/nodes/{id}/knobs", "GET /v1/audit", "GET /v1/timeline", "GET /v1/limits", "GET /v1/watch", "GET /v1/trust",
			"GET /v1/config", "GET /v1/config/documents/{id}", "GET /v1/config/documents/{id}/template"},
		"operate admin": {"GET /v1/session", "POST /v1/txn", "POST /v1/rollback", "POST /v1/undo", "POST /v1/freeze", "POST /v1/rollouts",
			"POST /v1/rollouts/{id}/advance", "POST /v1/rollouts/{id}/abort", "DELETE /v1/nodes/{id}"},
		"admin": {"GET /v1/tokens", "POST /v1/tokens", "PUT /v1/limits", "POST /v1/placement", "POST /v1/stores", "GET /v1/backup", "GET /v1/export", "POST /v1/restore", "DELETE /v1/members/{id}",
			"POST /v1/transfer", "POST /v1/snapshot", "POST /v1/nodes/{id}/remove", "POST /v1/nodes/{id}/handover", "POST /v1/nodes/{id}/leaving", "DELETE /v1/nodes/{id}/leaving",
			"POST /v1/invitations", "POST /v1/rotate",
			"POST /v1/config/documents", "POST /v1/config/export", "POST /v1/domains", "GET /v1/invitations", "DELETE /v1/invitations/{id}"},
	} {
		for _, route := range routes {
			allowed[route] = strings.Fields(tokens)
		}
	}
	m, s := newSolo(t, func() keeperapi.Time { return 1000 })
	for _, role := range []keeperapi.Role{"admin", "operate", "read", "publish"} {
		m.setToken(t, keeperapi.TokenSet{Name: string(role), Role: role})
	}
	m.setToken(t, keeperapi.TokenSet{Name: "shop", Role: "publish", Rights: keeperapi.Rights{Users: []string{"shop:*"}}})
	for _, route := range s.routes() {
		name := route.method + " " + route.path
		if allowed[name] == nil {
			t.Errorf("%s has no row in the table of rights", name)
			continue
		}
		route.serve = func(http.ResponseWriter, *http.Request, identity) error { return nil }
		for _, token := range allowed["GET /healthz"] {
			w, r, want := httptest.NewRecorder(), httptest.NewRequest(route.method, "/", nil), http.StatusForbidden
			r.Header.Set("Authorization", "bearer "+token)
			if slices.Contains(allowed[name], token) {
				want = http.StatusOK
			} else if token == "unknown" {
				want = http.StatusUnauthorized
			}
			if s.guarded(route).ServeHTTP(w, r); w.Code != want {
				t.Errorf("%s with token %s: %d, want %d", name, token, w.Code, want)
			}
		}
	}
}

func TestWatchEndsWithItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := newSolo(t, func() keeperapi.Time { return 1000 })
		m.setToken(t, keeperapi.TokenSet{Name: "admin", Role: "admin"})
		m.setToken(t, keeperapi.TokenSet{Name: "dash", Role: "read"})
		r, ended := httptest.NewRequest("GET", "/v1/watch", nil), make(chan bool, 1)
		r.Header.Set("Authorization", "Bearer dash")
		go func() { s.Handler().ServeHTTP(httptest.NewRecorder(), r); ended <- true }()
		if time.Sleep(time.Minute); len(ended) > 0 {
			t.Fatal("the watch ended while its token was valid")
		}
		m.setToken(t, keeperapi.TokenSet{Name: "dash", Remove: true})
		if time.Sleep(3 * tokenCheck); len(ended) == 0 {
			t.Fatal("the watch outlived its token")
		}
	})
}
