package node_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// TestHealthShowsNothingElse, by whatever name a monitor has for the node. The other
// listener is not for a page which has pointed its own name at it.
func TestHealthShowsNothingElse(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Health, c.Hosts = "127.0.0.1:0", []string{"gw-2.example.com"} })
	f := func(addr, method, path, host string, want int) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, strings.NewReader(`{"user":"ann","data":1}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Host = host
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != want || want == 403 && !strings.Contains(string(text), "--host") {
			t.Errorf("%s %s: %s %.200s, want %d", method, path, resp.Status, text, want)
		}
	}
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		f(n.HealthAddr(), "GET", path, "", 200)
		f(n.HealthAddr(), "GET", path, "gw-1.example.com:7404", 200)
	}
	for _, path := range []string{"/v1/stats", "/v1/knobs", "/debug/pprof/", "/v1/users/ann"} {
		f(n.HealthAddr(), "GET", path, "", 404)
	}
	f(n.HealthAddr(), "POST", "/v1/send", "", 404)
	f(n.PrivateAddr(), "POST", "/v1/send", "", 200)
	f(n.PrivateAddr(), "POST", "/v1/send", "gw-2.example.com", 200)
	f(n.PrivateAddr(), "POST", "/v1/send", "rebound.example.com", 403)
}
