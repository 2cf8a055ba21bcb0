package browser

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestKeep(t *testing.T) {
	h := Keep(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }), []string{"push.example.com"},
		func(w http.ResponseWriter, code, _ string) { io.WriteString(w, code) })
	f := func(method, host, site, want string) {
		t.Helper()
		r := httptest.NewRequest(method, "/", nil)
		r.Host = host
		if site != "" {
			r.Header.Set("Sec-Fetch-Site", site)
		}
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Body.String() != want {
			t.Errorf("%s %s from %q: %s, want %s", method, host, site, w.Body, want)
		}
	}
	f("GET", "", "", "served")
	f("GET", "127.0.0.1:7401", "", "served")
	f("GET", "127.0.0.1", "", "served")
	f("GET", "[::1]:7401", "", "served")
	f("GET", "[fe80::1%25eth0]", "", "served")
	f("POST", "localhost:7401", "", "served")
	f("GET", "gw-1", "", "served")
	f("GET", "pushd.shop.svc.cluster.local:7401", "", "served")
	f("GET", "Push.Example.com.:7401", "", "served")
	f("GET", "rebound.example.com:7401", "", CodeHost)
	f("POST", "rebound.example.com:7401", "same-origin", CodeHost)
	f("GET", "127.0.0.1.example.com", "", CodeHost)
	f("GET", "push.example.com.evil.org", "", CodeHost)
	f("GET", "evil.org:", "", CodeHost)
	f("POST", "127.0.0.1:7401", "cross-site", CodeOrigin)
	if !Known("gw-1.example.com", []string{Any}) {
		t.Error("any name is not any name")
	}
}
