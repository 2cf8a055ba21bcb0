package admin

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// TestRightsOfEveryRoute passes every token through the guard of every route. A route without a row fails.
func TestRightsOfEveryRoute(t *testing.T) {
	allowed := map[string][]string{}
	for _, route := range []string{"GET /v1/stats", "GET /v1/top", "GET /v1/conns/{id}", "GET /v1/conns/{id}/watch", "GET /v1/closed", "GET /v1/closed/feed",
		"GET /v1/trace", "GET /v1/knobs", "GET /v1/knobs/{name}", "GET /v1/version", "GET /metrics", "GET /healthz", "GET /readyz",
		"GET /debug/pprof/{$}", "GET /debug/pprof/{kind}", "GET /v1/rec", "GET /v1/rec/state", "GET /v1/rec/fields", "GET /v1/rec/bundles",
		"GET /v1/rec/bundles/{id}", "GET /v1/drain", "GET /v1/tap", "GET /v1/resources", "GET /v1/settings", "GET /v1/traffic", "GET /v1/timeline"} {
		allowed[route] = []string{"read", "operate", "admin"}
	}
	for _, route := range []string{"DELETE /v1/conns/{id}", "PUT /v1/knobs/{name}", "POST /v1/upgrade", "POST /v1/restart",
		"POST /v1/check/grants", "POST /v1/impact/ack", "POST /v1/drain", "DELETE /v1/drain", "GET /v1/tee", "GET /v1/tee/secret", "DELETE /v1/tee"} {
		allowed[route] = []string{"operate", "admin"}
	}
	for _, route := range []string{"GET /v1/store/backup", "POST /v1/store/restore", "POST /v1/store/import", "POST /v1/store/resume", "POST /v1/store/shrink",
		"GET /v1/last-values", "POST /v1/last-values", "GET /v1/revocations", "POST /v1/revocations", "POST /v1/store/wipe", "POST /v1/probe"} {
		allowed[route] = []string{"admin"}
	}
	tokens := []keeperapi.Token{{Name: "read", Role: "read"}, {Name: "operate", Role: "operate"}, {Name: "admin", Role: "admin"}, {Name: "publish", Role: "publish"},
		{Name: "shop", Role: "publish", Rights: keeperapi.Rights{Users: []string{"shop:*"}, Groups: []string{"shop:*"}}},
		{Name: "only-users", Role: "publish", Rights: keeperapi.Rights{Only: []string{keeperapi.CallUsers}}}}
	for i := range tokens {
		tokens[i].Hash = keeperapi.HashToken(tokens[i].Name)
	}
	book := access.NewBook(filepath.Join(t.TempDir(), "tokens"), slog.New(slog.DiscardHandler))
	book.Replace(tokens)
	b := newBench(t)
	for _, route := range b.routes() {
		name := route.method + " " + route.path
		if allowed[name] == nil {
			t.Errorf("%s has no row in the table of rights", name)
			continue
		}
		route.handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		for _, token := range append(tokens, keeperapi.Token{Name: "unknown"}) {
			w, r, want := httptest.NewRecorder(), httptest.NewRequest(route.method, "/", nil), http.StatusForbidden
			r.Header.Set("Authorization", "Bearer "+token.Name)
			if slices.Contains(allowed[name], token.Name) {
				want = http.StatusOK
			} else if token.Role == "" {
				want = http.StatusUnauthorized
			}
			if book.Bearers(b.allowed(route)).ServeHTTP(w, r); w.Code != want {
				t.Errorf("%s with token %s: %d, want %d", name, token.Name, w.Code, want)
			}
		}
	}
}
