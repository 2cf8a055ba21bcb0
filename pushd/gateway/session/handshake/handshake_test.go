package handshake_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestHandshakeInPieces(t *testing.T) {
	r := sessiontest.New(t)
	f := func(p push.Proto, cut func(n int) int) {
		t.Helper()
		c := r.Raw()
		for req := sessiontest.Request(p, "user=u"); req != ""; {
			n := min(cut(len(req)), len(req))
			c.Send(req[:n])
			req = req[n:]
		}
		want := 200
		if p == push.ProtoWS {
			want = 101
		}
		c.Response(want)
		c.Reset()
	}
	for _, p := range sessiontest.Protos {
		f(p, func(int) int { return 1 })
		f(p, func(n int) int { return max(1, n-1) }) // all but the last byte
		for range 20 {
			f(p, func(int) int { return 1 + rand.IntN(60) })
		}
	}
	r.Eventually("all gone", func() bool { return r.Table.Live() == 0 })
}

func TestFramesMayFollowTheRequestAtOnce(t *testing.T) {
	r := sessiontest.New(t)
	f := func(frames ...string) {
		t.Helper()
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoWS, "user=u") + strings.Join(frames, ""))
		c.Response(101)
		c.Frame() // hello
		for range frames {
			if a := c.Frame(); !strings.Contains(string(a.Payload), `"type":"pong"`) {
				t.Errorf("answer %q", a.Payload)
			}
		}
		c.Reset()
	}
	ping := string(wstest.Frame(true, 0, wstest.Text, `{"type":"ping"}`))
	f(ping)
	f(ping, ping, ping)
	c := r.Raw() // a half frame behind the request
	c.Send(sessiontest.Request(push.ProtoWS, "user=u") + ping[:5])
	c.Response(101)
	c.Frame()
	c.Send(ping[5:])
	if a := c.Frame(); !strings.Contains(string(a.Payload), `"type":"pong"`) {
		t.Errorf("answer %q", a.Payload)
	}
}

// A request that does not become a connection is answered and closed.
func TestRefusedRequests(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "1m") // all must end because the client does
	f := func(in string, status int, code string) {
		t.Helper()
		c := r.Raw()
		c.Send(in)
		resp := c.Response(status)
		b, err := io.ReadAll(resp.Body)
		var body sessiontest.Frame
		if err != nil || json.Unmarshal(b, &body) != nil || body.Str("code") != code || body.Str("error") == "" || !resp.Close {
			t.Errorf("%.60q: %q, %v; want code %s and the end of the connection", in, b, err, code)
		}
		if rest := c.Rest(); rest != "" {
			t.Errorf("%.60q: %q after the response", in, rest)
		}
		c.Close()
	}
	get := func(target, headers string) string {
		return "GET " + target + " HTTP/1.1\r\nHost: x\r\n" + headers + "\r\n"
	}
	f("POST /connect?user=u HTTP/1.1\r\nHost: x\r\n\r\n", 405, "method")
	f(get("/", ""), 404, "not_found")
	f("GET /connect?user=u HTTP/1.0\r\n\r\n", 505, "http_version")
	f("GET /connect?user=u HTTP/1.1\r\n\r\n", 400, "no_host")
	f(get("/connect", ""), 401, "claims")
	f(get("/connect?user=", ""), 400, "bad_user")
	f(get("/connect?user=u", "Upgrade: websocket\r\nConnection: Upgrade\r\n"), 426, "ws_version")
	f("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 400, "tls")
	f("\x00\x01\x02garbage", 400, "not_http")
	f("get /connect HTTP/1.1\r\n\r\n", 400, "not_http")
	f(get("/connect?user=u", "X: "+strings.Repeat("x", handshake.HeadMax)+"\r\n"), 431, "head_too_large")
	f(get("/connect?user=u", strings.Repeat("X: y\r\n", handshake.HeadMax/6+1)), 431, "head_too_large")
	f("GET /connect?user="+strings.Repeat("u", 20_000), 431, "head_too_large")
	r.Eventually("all closed", func() bool { return r.Table.Live() == 0 })
	if n := r.Node.Meters.Closed.Totals()[push.CloseBadRequest]; n != 12 {
		t.Errorf("%d closed as bad requests, want 12", n)
	}
	rows := r.Node.Meters.Closed.List(push.CloseAuth, 0)
	if len(rows) != 1 || !strings.HasPrefix(rows[0].Detail, "claims: ") {
		t.Errorf("refused for identity: %+v", rows)
	}
}

// A page cannot read the status that refuses a WebSocket, but a close code.
func TestRefusedPageIsToldByCloseFrame(t *testing.T) {
	shadow := false
	f := func(query, header string, code uint16, reason string) {
		t.Helper()
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier, s.Logins.Shadow = sessiontest.Tokens{}, shadow })
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoWS, query, "Sec-WebSocket-Protocol: push.v1", header))
		if resp := c.Response(101); resp.Header.Get("Sec-Websocket-Protocol") != "push.v1" {
			t.Errorf("%s: %v", query, resp.Header)
		}
		if got := c.Frame(); !strings.Contains(string(got.Payload), `"type":"error","code":"`) {
			t.Errorf("%s: told %q before the goodbye", query, got.Payload)
		}
		if got := c.Frame(); got.Op != wstest.CloseOp || string(got.Payload) != string(binary.BigEndian.AppendUint16(nil, code))+reason {
			t.Errorf("%s: %d %q, want close %d %s", query, got.Op, got.Payload, code, reason)
		}
		c.Send(string(wstest.Frame(true, 0, wstest.CloseOp, "\x0f\xa0")))
		if rest := c.Rest(); rest != "" {
			t.Errorf("%s: %q after the goodbye", query, rest)
		}
		r.Eventually("gone", func() bool { return r.Table.Live() == 0 && r.Conns.Totals.Open == [push.ProtoCount]int64{} })
	}
	f("token=late", "X: y", 4201, "expired")
	f("", "X: y", 4000, "auth")
	f("", "Sec-WebSocket-Protocol: push.token.late", 4201, "expired")
	f("", "Authorization: Basic eDp5", 4000, "auth") // of a proxy, by the browser
	f("token=u&resume=7", "X: y", 4002, "bad_request")
	shadow = true
	f("token=u", "X: y", 4004, "shadow")

	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} })
	for _, header := range []string{"Sec-WebSocket-Protocol: chat", "Sec-WebSocket-Protocol: push.v1\r\nAuthorization: Bearer late"} {
		c := r.Raw() // these are no pages, or know of no push.v1
		c.Send(sessiontest.Request(push.ProtoWS, "token=late", header))
		c.Response(401)
	}
}

func TestHeadOfAnySizeUpToTheBoundIsTaken(t *testing.T) {
	r := sessiontest.New(t)
	c := r.Raw()
	req := sessiontest.Request(push.ProtoStream, "user=u")
	padding := "X: " + strings.Repeat("x", handshake.HeadMax-len(req)-len("X: \r\n")) + "\r\n"
	req = req[:len(req)-2] + padding + "\r\n"
	c.Send(req[:len(req)/2])
	c.Send(req[len(req)/2:])
	c.Response(200)
	if len(req) != handshake.HeadMax {
		t.Errorf("a head of %d bytes was tried, want %d", len(req), handshake.HeadMax)
	}
}

func TestSilentHandshakeTimesOut(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "handshake.timeout", "500ms")
	f := func(in string) {
		t.Helper()
		c := r.Raw()
		c.Send(in)
		if rest := c.Rest(); rest != "" {
			t.Errorf("%q was answered %q", in, rest)
		}
	}
	f("")
	f("GET /conn")
	rows := r.Node.Meters.Closed.List(push.CloseHandshakeTimeout, 0)
	if len(rows) != 2 || rows[0].Proto != "none" {
		t.Errorf("closed: %+v", rows)
	}
}

// Under pressure those who have said nothing for longest give way.
func TestHandshakePressureTakesTheOldest(t *testing.T) {
	const limit, extra = 16, 5
	r := sessiontest.New(t, "handshake.pending_max", fmt.Sprint(limit))
	open := r.RawWS("user=u") // finished, so never in the way
	var silent []*sessiontest.Raw
	for i := range limit + extra {
		silent = append(silent, r.Raw())
		r.Eventually("accepted", func() bool { return int(r.Conns.Totals.Accepted) == i+2 })
	}
	for i, c := range silent[:extra] {
		if rest := c.Rest(); rest != "" {
			t.Errorf("connection %d was told %q", i, rest)
		}
	}
	for _, c := range silent[extra:] {
		c.Send(sessiontest.Request(push.ProtoStream, "user=u"))
		c.Response(200)
	}
	rows := r.Node.Meters.Closed.List(push.CloseHandshakePressure, 0)
	if len(rows) != extra {
		t.Fatalf("%d gave way, want %d", len(rows), extra)
	}
	for i, c := range silent[:extra] {
		if got := rows[extra-1-i].Peer; got != c.LocalAddr().String() {
			t.Errorf("number %d to give way was %s, want %s", i, got, c.LocalAddr())
		}
	}
	r.Send("u", "1", slab.Meta{})
	if f := open.Frame(); !strings.Contains(string(f.Payload), `"data":1`) {
		t.Errorf("open connection got %q", f.Payload)
	}
}

func TestFullNodeAnswers503(t *testing.T) {
	r := sessiontest.New(t, "conns.max", "2")
	a := r.RawWS("user=a")
	r.RawWS("user=b")
	for range 20 {
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoStream, "user=c"))
		resp := c.Response(503)
		b, err := io.ReadAll(resp.Body)
		var body sessiontest.Frame
		if err != nil || json.Unmarshal(b, &body) != nil || body.Str("code") != "max_conns" {
			t.Fatalf("body %q, %v", b, err)
		}
		if after, _ := strconv.Atoi(resp.Header.Get("Retry-After")); after < handshake.RetryLeast || after > handshake.RetryMost {
			t.Errorf("come back after %q", resp.Header.Get("Retry-After"))
		}
		c.Close()
	}
	a.Reset()
	r.Eventually("one gone", func() bool { return r.Table.Live() == 1 })
	r.RawWS("user=c")
	n := uint64(0)
	r.Do(func() { n = r.Conns.Totals.Closed[push.CloseMaxConns] })
	if n != 20 {
		t.Errorf("%d counted as max_conns, want 20", n)
	}
}

// A full node answers what it was asked: pages that it lists can read why, and those
// with a WebSocket are told a close code.
func TestFullNodeReadsTheRequest(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Logins.AllowOrigins = []string{"https://a.example"} }, "conns.max", "1")
	r.RawWS("user=a")
	c := r.Raw()
	c.Send(sessiontest.Request(push.ProtoStream, "user=b", "Origin: https://a.example"))
	if got := c.Response(503).Header.Get("Access-Control-Allow-Origin"); got != "https://a.example" {
		t.Errorf("a page may read it: %q", got)
	}
	c.Close()
	c = r.Raw()
	c.Send(sessiontest.Request(push.ProtoWS, "user=b", "Sec-WebSocket-Protocol: push.v1"))
	c.Response(101)
	if said := c.Rest(); !strings.Contains(said, `"code":"max_conns"`) || !strings.Contains(said, "\x10\x08max_conns") {
		t.Errorf("a page with a WebSocket is told %q", said)
	}
}

func TestPreflightIsAnsweredForListedOrigins(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Access.Verifier, s.Logins.AllowOrigins = sessiontest.Tokens{}, []string{"https://a.example"}
	})
	f := func(origin, want string) {
		t.Helper()
		c := r.Raw()
		c.Send("OPTIONS /connect HTTP/1.1\r\nHost: x\r\nOrigin: " + origin + "\r\nAccess-Control-Request-Method: GET\r\n\r\n")
		resp := c.Response(204)
		if got := resp.Header.Get("Access-Control-Allow-Origin"); got != want {
			t.Errorf("origin %s: allowed %q, want %q", origin, got, want)
		}
		c.Rest()
		c = r.Raw()
		c.Send(sessiontest.Request(push.ProtoSSE, "token=u", "Origin: "+origin))
		if got := c.Response(200).Header.Get("Access-Control-Allow-Origin"); got != want {
			t.Errorf("origin %s on SSE: allowed %q, want %q", origin, got, want)
		}
		for query, status := range map[string]int{"": 401, "token=u&resume=7": 400} {
			c = r.Raw()
			c.Send(sessiontest.Request(push.ProtoSSE, query, "Origin: "+origin))
			if got := c.Response(status).Header.Get("Access-Control-Allow-Origin"); got != want {
				t.Errorf("origin %s, refused with %d: allowed %q, want %q", origin, status, got, want)
			}
		}
	}
	f("https://a.example", "https://a.example")
	f("https://b.example", "")
}
