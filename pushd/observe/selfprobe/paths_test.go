package selfprobe

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestPairsAndOwnersRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, peers := checkerOf("a", netip.AddrPort{}, nil), map[string]*Checker{}
		var targets []Target
		for _, name := range []string{"b", "c"} {
			peers[name] = checkerOf(name, netip.AddrPort{}, nil)
			target, _ := peers[name].self()
			targets = append(targets, target)
		}
		inbox, sent, results := &pushdapi.Inbox{Ready: true}, map[string]int{}, map[string]int{}
		a.timeout = checkTimeout
		a.c.Stats = func() *pushdapi.Stats { return &pushdapi.Stats{Inbox: inbox} }
		a.c.Paths.Peers = func() []Target { return targets }
		a.c.Paths.Report = func(path, reason, _ string) { results[path+" "+reason]++ }
		a.c.Paths.Send = func(_ context.Context, user string, data []byte, stored bool) bool {
			sent[user]++
			if !strings.HasSuffix(user, "2-c") { // whose owner loses it
				time.AfterFunc(time.Second, func() { peers[user[len(user)-1:]].Arrived(string(data)) })
			}
			return true
		}
		f := func(want string) {
			t.Helper()
			clear(results)
			for range storeEvery {
				a.checkPaths(t.Context(), Target{})
			}
			if got := fmt.Sprint(results); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		f("map[route :10 route missing:2]")
		if len(sent) != 2*pathNames {
			t.Errorf("sent to %v", sent)
		}
		inbox.Stored = 5
		f("map[route :10 route missing:2 store :1]")
		inbox.Stored++ // by the test itself
		peers["c"].Pause(true)
		f("map[route :6]")

		inbox.Stored += 2
		peers["b"].Pause(true)
		f("map[]")
		peers["b"].Pause(false)
		f("map[route :6 store :1]") // a test without a result is repeated
	})
}

func TestLoginThroughADomain(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer server.Close()
	f := func(domain string, own []tls.Certificate, want string) {
		t.Helper()
		c, got := checkerOf("a", netip.AddrPort{}, nil), ""
		c.c.Paths.Report = func(path, reason, detail string) { got = path + " " + reason + ": " + detail }
		c.c.Domains = Domains{Dialect: noDialect, Names: func() []string { return []string{domain} }, Token: func() string { return "token" }, Certificates: func() []tls.Certificate { return own },
			Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
			}}
		c.checkDomains(t.Context(), Target{})
		if !strings.HasPrefix(got, domain+" login") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("example.com", server.TLS.Certificates, "502")
	f("example.com", nil, "unknown authority")
	f("other.test", server.TLS.Certificates, "not other.test")
}

func TestEveryPublicURLIsTested(t *testing.T) {
	names := []string{"a.test", "b.test", "c.test", "d.test", "e.test", "f.test"}
	c, reported := checkerOf("a", netip.AddrPort{}, nil), make(chan string, len(names))
	c.c.Paths.Report = func(path, _, _ string) { reported <- path }
	c.c.Domains = Domains{Dialect: noDialect, Names: func() []string { return names }, Token: func() string { return "token" },
		Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}
	c.checkDomains(t.Context(), Target{})
	if len(reported) != len(names) {
		t.Errorf("%d of %d URLs were tested", len(reported), len(names))
	}
}

func noDialect() (none DialectLogin) { return none }

func TestLoginGoesTheWayOfTheClients(t *testing.T) {
	var asked []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Host+r.URL.Path)
		switch {
		case r.URL.Path == "/v1/dispatch":
			fmt.Fprintln(w, `{"urls":["http://node.test/connect"]}`)
		case r.Host == "full.test":
			http.Error(w, `{"code":"max_conns","error":"full"}`, http.StatusServiceUnavailable)
		case r.Host == "site.test" && r.URL.Path == "/connect":
			http.NotFound(w, r)
		default:
			if socket, _, _, err := ws.UpgradeHTTP(r, w); err == nil {
				_ = wsutil.WriteServerText(socket, []byte(`{"event":"pusher:connection_established"}`)) // the result shows a failure
				socket.Close()
			}
		}
	}))
	defer server.Close()
	f := func(address, key string, onlyPusher bool, want string) {
		t.Helper()
		asked = nil
		c := checkerOf("a", netip.AddrPort{}, nil)
		c.c.Paths.Report = func(_, reason, _ string) { asked = append(asked, "="+reason) }
		c.c.Domains = Domains{Names: func() []string { return []string{address} }, Token: func() string { return "token" },
			Dialect: func() (login DialectLogin) {
				if key != "" {
					login = DialectLogin{Path: "/app/" + key, Query: "protocol=7", Greeting: "pusher:connection_established", Only: onlyPusher}
				}
				return login
			},
			Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
			}}
		c.checkDomains(t.Context(), Target{})
		if got := strings.Join(asked, " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("http://push.test/v1/dispatch", "", false, "push.test/v1/dispatch node.test/connect =")
	f("http://site.test/connect", "k", true, "site.test/app/k =")
	f("http://site.test/connect", "k", false, "site.test/connect site.test/app/k =")
	f("http://site.test/connect", "", false, "site.test/connect =login")
	f("http://full.test/connect", "k", false, "full.test/connect =max_conns")
}
