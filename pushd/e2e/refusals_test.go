//go:build e2e

package e2e

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	sessionconn "github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// refuser is a loop that refuses every client for one reason. It runs in the test, because a program cannot be kept
// busy for exactly as long as the browsers need.
type refuser struct {
	*sessiontest.Rig
	lacksKeys atomic.Bool
	relent    func() // ends the refusals
}

func (r *refuser) Verify(token string, waited time.Duration) (auth.Identity, error) {
	if r.lacksKeys.Load() {
		return sessiontest.Tokens{}.Verify("lost", time.Hour)
	}
	return sessiontest.Tokens{}.Verify(token, waited)
}

func startRefuser(t *testing.T, code, site string) *refuser {
	r, began, appKnobs := &refuser{}, time.Now(), knob.NewRegistry()
	r.Rig = sessiontest.StartWith(t, false, func(s *sessionconn.Shared) {
		s.Access.Verifier = r
		s.Logins.AllowOrigins = []string{site}
		s.Networks.Proxies = nil // all clients have one address
		s.Apps = apps.New(appKnobs, []string{"shop"})
		s.Quota = &admission.Quota{Spent: func() time.Duration { return time.Since(began) }}
	}, "heartbeat.ws.timeout", "10m", "heartbeat.probe_timeout", "10m", // the first client answers no ping
		"close.wait", "1m") // on a busy machine, a browser with 76 clients takes long to answer a Close frame
	limit := func(knobs *knob.Registry, name string) {
		set := func(value string) {
			if _, err := knobs.Set(name, value, "test", ""); err != nil {
				t.Fatal(err)
			}
		}
		set("1")
		r.WS("token=shop:first")
		r.relent = func() { set("1000") }
	}
	switch code {
	case "max_conns":
		limit(r.Knobs, "conns.max")
	case "address":
		limit(r.Knobs, "conns.address_max")
	case "app_full":
		limit(appKnobs, "app.shop.conns_max")
	case "sessions":
		limit(r.Knobs, "user.sessions_max")
	case "keys":
		r.SetKnob("handshake.timeout", "2s") // also limits the wait for the keys
		r.lacksKeys.Store(true)
		r.relent = func() { r.lacksKeys.Store(false) }
	case "busy":
		r.SetKnob("handshake.queue_wait_max", "100ms")
		r.Do(func() {
			r.Node.Quota.Set(1e-6)
			r.Conns.Admission.Ready(r.Loop.Now())
			r.Conns.Admission.Spend(time.Second)
		})
		r.relent = func() { r.Node.Quota.Set(0) }
	}
	return r
}

// refuseHandshakes starts a node whose only place for a TLS handshake is taken until relent is called.
func refuseHandshakes(t *testing.T, site string) (address string, relent func()) {
	n, _, address := startTLS(t, "--cors-allow-origins", site, "--loops", "1",
		"--knob", "tls.handshakes_max=1", "--knob", "handshake.timeout=2m", "--knob", "handshake.queue_wait_max=100ms")
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	answered := make(chan struct{})
	stall := func(tls.ConnectionState) error { close(answered); <-t.Context().Done(); return net.ErrClosed }
	go func() { _ = tls.Client(c, &tls.Config{InsecureSkipVerify: true, VerifyConnection: stall}).Handshake() }() // ends with the test
	select {
	case <-answered:
	case <-time.After(patience):
		t.Fatal("the node does not answer a handshake")
	}
	return address, func() {
		for name, value := range map[string]string{"tls.handshakes_max": "1000", "handshake.queue_wait_max": "8s"} {
			if _, err := n.API.SetKnob(t.Context(), name, pushdapi.KnobSet{Value: value, Why: t.Name()}); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// forward runs the proxy in front of a client listener, and returns the proxy's address.
func (command defaultProxy) forward(t *testing.T, back string) string {
	t.Helper()
	front, socket := listener(t)
	socket.Close()
	testprogram.Run(t, command(t, shortDir(t), front, back))
	eventually(t, "the proxy listens", func() bool {
		c, err := net.Dial("tcp", front)
		return err == nil && c.Close() == nil
	})
	return front
}

// TestEveryClientReturnsAfterAPassingRefusal uses the JavaScript library, and the browsers' own EventSource.
func TestEveryClientReturnsAfterAPassingRefusal(t *testing.T) {
	t.Parallel()
	modules(t)
	library := filepath.Join(t.TempDir(), "pushfleet.js")
	output(t, nil, tool(t, "../../clients/js/node_modules/.bin/esbuild"), "../../clients/js/src/index.ts", "--bundle", "--format=esm", "--outfile="+library)
	files := http.NewServeMux()
	files.Handle("/", http.FileServer(http.Dir(".")))
	files.HandleFunc("/pushfleet.js", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, library) })
	site := httptest.NewServer(files)
	t.Cleanup(site.Close)

	codes := []string{"busy", "max_conns", "address", "app_full", "sessions", "keys"}
	refusers, origins := map[string]*refuser{}, map[string]map[string]string{}
	for _, code := range codes {
		r := startRefuser(t, code, site.URL)
		refusers[code] = r
		origins[code] = map[string]string{
			"direct":  "http://" + r.Addr,
			"haproxy": "http://" + defaultProxy(defaultHAProxy).forward(t, r.Addr),
			"nginx":   "http://" + defaultProxy(defaultNginx).forward(t, r.Addr),
		}
	}
	pages := map[string]*driver{}
	for variable, program := range map[string]string{"CHROMIUM": "chromium", "FIREFOX": "firefox-esr"} {
		pages[program] = drive(t, []string{variable + "=" + tool(t, program)}, tool(t, "node"), "browser.mjs", site.URL+"/refusals.html")
	}
	clients := map[string]*driver{} // their pages, by name
	// refuse connects a client of each browser and transport on each route, and waits until all have been refused.
	// Firefox opens the WebSockets to one IP address one after the other, so refused ones can starve all others.
	// Only one kind of refusal is therefore in force at a time.
	refuse := func(code string, origins map[string]string) {
		var names []string
		for program, page := range pages {
			for route, origin := range origins {
				for _, transport := range []string{"ws", "sse", "stream", "poll"} {
					name := strings.Join([]string{program, code, route, transport}, "-")
					login := "token=shop:" + name
					switch code {
					case "tls_busy":
						login = "user=" + name
					case "sessions":
						login = "token=shop:first"
					}
					page.do(map[string]any{"run": fmt.Sprintf("visit(%q, %q, %q, %q)", name, transport, origin+"/connect?"+login, code)})
					clients[name] = page
					names = append(names, name)
				}
			}
		}
		for _, name := range names {
			clients[name].next(name, "refused")
		}
	}
	for _, code := range codes {
		refuse(code, origins[code])
		refusers[code].relent()
	}
	secure, relent := refuseHandshakes(t, site.URL)
	refuse("tls_busy", map[string]string{"direct": "https://" + secure}) // a proxy makes the handshakes itself
	relent()

	for name, page := range clients {
		page.next(name, "open")
	}
}
