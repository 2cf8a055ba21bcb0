//go:build integration

package check

import (
	"bytes"
	"context"
	"crypto/rand"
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
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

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

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

func TestResultsArePrintedBeforeTheIdleTest(t *testing.T) {
	n := nodeWithTokens(t)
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
