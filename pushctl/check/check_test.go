package check

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func nodeWithTokens(t *testing.T) *testnode.Node {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(rand.Text()+rand.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	return testnode.Start(t, func(c *testnode.Config) { c.Auth, c.JWT.HS256SecretFile = "jwt", file })
}

func TestCommand(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	for _, n := range []*testnode.Node{testnode.Start(t, nil), nodeWithTokens(t)} {
		f := func(want int, args ...string) []byte {
			t.Helper()
			var out bytes.Buffer
			e := app.Blank()
			e.Out, e.Err = &out, &out
			code := app.Run(append([]string{"--node", n.API.Addr(), "--timeout", "30s", "check"}, args...), e, Check)
			if code != want {
				t.Errorf("%v: exit %d, want %d:\n%s", args, code, want, &out)
			}
			return out.Bytes()
		}
		out := f(app.ExitFine, "ws://"+n.Client(), "--idle", "1ms", "-o", "json")
		var r report
		if json.Unmarshal(out, &r) != nil || len(r.Addresses) != 2 || len(r.Addresses[0].Tests) != 6 {
			t.Errorf("unexpected report: %s", out)
		}
		f(app.ExitFailed, other.URL)
		if out := f(app.ExitFailed, "--origin", "https://app.test"); !bytes.Contains(out, []byte("--cors-allow-origins")) {
			t.Errorf("the origin is not blamed: %s", out)
		}
		f(app.ExitUsage, "no-scheme")
	}
}

func TestCredentialJoinsNoGroup(t *testing.T) {
	n := nodeWithTokens(t)
	grant := pushdapi.CheckGrant{Secret: rand.Text()}
	must(nodeTarget(t.Context(), n.API, grant, time.Minute))
	c := client.New("http://"+n.Client()+"/connect?user=alice", client.Options{
		Token: func(context.Context) (string, error) { return grant.Token("alice"), nil },
	})
	go c.Run(t.Context())
	if c.Bind(t.Context(), "news") == nil {
		t.Error("the check's token joined a group")
	}
	if must(n.API.Send(t.Context(), pushdapi.Send{User: "alice", Data: []byte("1")})).Delivered != 0 {
		t.Error("the check's token received a real user's message")
	}
}

// closeAfterHello ends a WebSocket after its first frame.
type closeAfterHello struct {
	io.ReadWriteCloser
}

func (c closeAfterHello) Read(b []byte) (int, error) {
	n, err := c.ReadWriteCloser.Read(b)
	if bytes.HasSuffix(b[:n], []byte("}")) {
		return n, io.EOF
	}
	return n, err
}

func TestProxyFaults(t *testing.T) {
	n := testnode.Start(t, nil)
	// A proxy that swallows data makes the step time out at once, so the test need not wait.
	f := func(test, want string, edit func(p *httputil.ReverseProxy, timeOut func())) {
		t.Helper()
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		proxy := &httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: n.Client()})
			if want == "upgrade_stripped" {
				r.Out.Header.Del("Upgrade")
				r.Out.Header.Del("Connection")
			}
		}}
		edit(proxy, func() { cancel(context.DeadlineExceeded) })
		server := httptest.NewServer(proxy)
		defer server.Close()
		public := &target{url: must(parseURL(server.URL)), api: n.API, timeout: time.Minute, idle: time.Minute}
		r := public.exercise(ctx, test)
		if r.Cause != want {
			t.Errorf("%s: %+v, want the cause %q", test, r, want)
		}
	}
	f("poll", "", func(*httputil.ReverseProxy, func()) {})
	f("websocket", "upgrade_stripped", func(*httputil.ReverseProxy, func()) {})
	f("sse", "buffering", func(p *httputil.ReverseProxy, timeOut func()) {
		p.ModifyResponse = func(*http.Response) error {
			timeOut()
			return nil
		}
	})
	f("websocket", "proxy_limit", func(p *httputil.ReverseProxy, timeOut func()) {
		p.Rewrite = func(r *httputil.ProxyRequest) {
			timeOut()
			<-r.In.Context().Done()
		}
	})
	f("poll", "proxy_upstream", func(p *httputil.ReverseProxy, _ func()) {
		p.ModifyResponse = func(*http.Response) error { return io.EOF }
	})
	f("idle", "idle_closed", func(p *httputil.ReverseProxy, _ func()) {
		p.ModifyResponse = func(r *http.Response) error {
			r.Body = closeAfterHello{r.Body.(io.ReadWriteCloser)}
			return nil
		}
	})
	f("poll", "mtu", func(p *httputil.ReverseProxy, timeOut func()) {
		p.ModifyResponse = func(r *http.Response) error {
			if !r.Request.URL.Query().Has("last") {
				return nil
			}
			defer r.Body.Close()
			body, err := io.ReadAll(r.Body)
			if len(body) > 1400 {
				timeOut()
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			return err
		}
	})
}

func TestSilenceIsNotBlamedOnBuffering(t *testing.T) {
	r := newReport([]address{{Tests: []result{result{Name: "sse"}.failed("buffering", "")}}})
	if got := r.Addresses[0].Tests[0].Cause; got != "no_delivery" {
		t.Errorf("cause %q, although no transport works", got)
	}
}

func TestBadNodeIsNotBlamedOnTheProxy(t *testing.T) {
	works := result{State: stateOK, Steps: []timing{{Name: "deliver"}}}
	f := func(want string, nodes ...result) {
		t.Helper()
		all := []address{{Tests: []result{result{}.failed("buffering", ""), works}}}
		for _, r := range nodes {
			all = append(all, address{Node: "gw", URL: "http://gw", Tests: []result{r}})
		}
		if got := newReport(all).Addresses[0].Tests[0].Cause; got != want {
			t.Errorf("cause %q, want %q", got, want)
		}
	}
	closed := result{}.failed("firewall", "")
	f("buffering", works, works)
	f("buffering", closed, closed)
	f("node", works, closed)
	f("node", works, result{}.failed("no_delivery", ""))
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

func TestResultsArePrintedBeforeTheIdleTest(t *testing.T) {
	n := testnode.Start(t, nil)
	proxy := httptest.NewServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Client()}))
	defer proxy.Close()
	var out []byte
	e := app.Blank()
	e.Out = writerFunc(func(b []byte) {
		out = append(out, b...)
		proxy.Listener.Close() // fails the idle test at once
	})
	code := app.Run([]string{"--node", n.API.Addr(), "--timeout", "30s", "check", proxy.URL}, e, Check)
	if code != app.ExitFailed || bytes.Count(out, []byte("FAIL")) != 1 {
		t.Errorf("exit %d:\n%s", code, out)
	}
}

func TestReach(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issue := func(name string, parent *x509.Certificate) *x509.Certificate {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
			IsCA: name != "leaf", BasicConstraintsValid: true, IPAddresses: []net.IP{{127, 0, 0, 1}}}
		if parent == nil {
			parent = c
		}
		return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, c, parent, key.Public(), key))))
	}
	root := issue("root", nil)
	middle := issue("middle", root)
	leaf := issue("leaf", middle)
	roots := x509.NewCertPool()
	roots.AddCert(root)
	f := func(want string, timeout time.Duration, chain ...[]byte) {
		t.Helper()
		server := httptest.NewUnstartedServer(nil)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: chain, PrivateKey: key}}}
		server.StartTLS()
		defer server.Close()
		public := &target{url: must(parseURL(server.URL)), tls: &tls.Config{RootCAs: roots}, timeout: timeout}
		r := public.reach(t.Context())
		if r.Cause != want {
			t.Errorf("%+v, want the cause %q", r, want)
		}
	}
	f("", time.Minute, leaf.Raw, middle.Raw)
	f("intermediate", time.Minute, leaf.Raw)
	f("certificate", time.Minute, issue("self-signed", nil).Raw)
	f("firewall", 0, leaf.Raw)
}

func TestUnavailableStoreFailsTheCheck(t *testing.T) {
	node := &target{node: "a", skip: "no address", problems: []pushdapi.Problem{{Code: pushdapi.ProblemStoreUnavailable}}}
	r := newReport(testAll(t.Context(), []*target{node}))
	if r.State != stateFailed || !r.Addresses[0].has("store") || hasBadNode(r.Addresses) {
		t.Errorf("got %+v", r)
	}
}

func TestSilentAddressWithClientsIsAFullProxy(t *testing.T) {
	f := func(at target, want string) {
		t.Helper()
		if got := at.unreached(context.DeadlineExceeded); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(target{clients: 8}, "proxy_full")
	f(target{}, "firewall")
	f(target{node: "a", clients: 8}, "firewall")
}

func TestNodesDecideThePublicCause(t *testing.T) {
	works := result{State: stateOK, Steps: []timing{{Name: "connect"}, {Name: "deliver"}, {Name: "resume"}}}
	f := func(guess, want string, node address) {
		t.Helper()
		node.Node, node.Tests = "gw", []result{works}
		r := newReport([]address{{Tests: []result{result{}.failed(guess, ""), works}}, node})
		if got := r.Addresses[0].Tests[0].Cause; got != want {
			t.Errorf("cause %q, want %q", got, want)
		}
	}
	f("credential", "foreign_node", address{})
	f("credential", "credential", address{peers: 1}) // --node has left one out
	f("buffering", "partition", address{cutOff: true})
	f("resume", "resume_elsewhere", address{})
	f((&session{target: &target{}, responded: true}).cause("resume", context.DeadlineExceeded), "query_dropped", address{})
}

func TestProxyProtocolOnAPlainPort(t *testing.T) {
	socket := must(net.Dial("tcp", testnode.Start(t, nil).Client()))
	defer socket.Close()
	must(io.WriteString(socket, "PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\nGET /connect HTTP/1.1\r\nHost: a\r\n\r\n"))
	_, body, _ := bytes.Cut(must(io.ReadAll(socket)), []byte("\r\n\r\n"))
	s := &session{target: &target{}, name: "websocket"}
	if got := s.refusalCause(&client.StatusError{Code: http.StatusBadRequest, Body: body}); got != "proxy_protocol" {
		t.Errorf("cause %q for %s", got, body)
	}
}

func TestPublicListenerIsPreferred(t *testing.T) {
	got := preferPublic(pushdapi.Stats{Clients: []string{"127.0.0.1:7400", "[::]:443"}}).Clients
	if got[0] != "[::]:443" {
		t.Errorf("got %v", got)
	}
}

func TestAddressWithoutTLS12(t *testing.T) {
	f := func(config *tls.Config, required, want bool) {
		t.Helper()
		server := httptest.NewUnstartedServer(nil)
		server.TLS = config
		server.StartTLS()
		defer server.Close()
		public := &target{url: must(parseURL(server.URL)), tls: &tls.Config{InsecureSkipVerify: true}, timeout: time.Minute, tls12: required}
		if got := (address{Tests: public.olderTLS(t.Context())}); got.has("tls_version") != want {
			t.Errorf("got %+v", got)
		}
	}
	f(&tls.Config{}, true, false)
	f(&tls.Config{ClientAuth: tls.RequireAnyClientCert}, true, false)
	f(&tls.Config{MinVersion: tls.VersionTLS13}, true, true)
	f(&tls.Config{MinVersion: tls.VersionTLS13}, false, false)
}
