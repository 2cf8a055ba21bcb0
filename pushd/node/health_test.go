//go:build integration

package node_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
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

func TestLostStoredMessagesCountForTheirApplication(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *testnode.Config) {
		withInbox(c)
		c.Apps, c.Knobs["inbox.tries_max"] = []string{"shop"}, "1"
	})
	store(t, n, "shop:ann", "1")
	waitFor(t, "the loss counts for the application", func() bool {
		read(t, n, "user=shop:ann", 0).leave(n)
		return slices.ContainsFunc(n.Failures(), func(s pushdapi.Series) bool { return s.Kind == pushdapi.RequestStore && s.App == "shop" })
	})
}
