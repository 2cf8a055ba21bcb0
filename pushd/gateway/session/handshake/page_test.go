package handshake_test

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
)

// Without tokens a client is who it says. A visitor of any web page would be
// everybody, were pages of other hosts let in.
func TestForeignPagesNeedTokensOrAListing(t *testing.T) {
	f := func(r *sessiontest.Rig, origin, query string, ok bool) {
		t.Helper()
		for _, p := range sessiontest.Protos {
			c := r.Raw()
			c.Send(sessiontest.Request(p, query, "Origin: "+origin))
			switch {
			case !ok:
				resp := c.Response(403)
				b, _ := io.ReadAll(resp.Body)
				var body sessiontest.Frame
				if json.Unmarshal(b, &body) != nil || body.Str("code") != "cross_origin" || !strings.Contains(body.Str("error"), "--cors-allow-origins") {
					t.Errorf("%s is told %q", origin, b)
				}
			case p == push.ProtoWS:
				c.Response(101)
			default:
				c.Response(200)
			}
			c.Reset()
		}
	}
	open := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Logins.AllowOrigins = []string{"http://shop.example"} })
	f(open, "https://evil.example", "user=u", false)
	f(open, "null", "user=u", false)
	f(open, "http://shop.example", "user=u", true)
	f(open, "https://push.example", "user=u", true) // the host that is asked

	for site, status := range map[string]int{"cross-site": 403, "none": 200} { // a picture; the address bar
		c := open.Raw()
		c.Send(sessiontest.Request(push.ProtoStream, "user=u", "Sec-Fetch-Site: "+site))
		c.Response(status)
	}

	page := open.Raw() // which is not told a status
	page.Send(sessiontest.Request(push.ProtoWS, "user=u", "Origin: https://evil.example", "Sec-WebSocket-Protocol: push.v1"))
	page.Response(101)
	if f := page.Frame(); !strings.Contains(string(f.Payload), `"code":"cross_origin"`) {
		t.Errorf("a page is told %q", f.Payload)
	}
	if f := page.Frame(); f.Op != wstest.CloseOp || !strings.Contains(string(f.Payload), "auth") {
		t.Errorf("a page is told %q, want close auth", f.Payload)
	}

	f(sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Logins.AllowOrigins = []string{"*"} }), "https://any.example", "user=u", true)
	f(sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} }), "https://any.example", "token=u", true)
}

// Pages see neither Ping frames nor comments.
func TestPingsThatPagesSee(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "heartbeat.ws.interval", "1s", "heartbeat.sse.interval", "1s", "heartbeat.stream.interval", "1s")
	for _, c := range []*sessiontest.Client{r.WS("user=u&ping=text"), r.Stream("user=u&ping=text", "text/event-stream"), r.Stream("user=u&ping=text", "*/*")} {
		c.ExpectType("ping")
		c.ExpectType("ping")
	}
	c := r.RawWS("user=u&ping=text") // the frame that asks for an answer comes all the same
	if f := c.Frame(); f.Op != wstest.PingOp {
		t.Errorf("frame %d %q, want a Ping", f.Op, f.Payload)
	}
}

// A client learns how long its token lasts without reading it.
func TestClientIsToldWhenItsTokenEnds(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} }, "groups.open", "on")
	brief := func(d time.Duration) string { return "brief-" + time.Now().UTC().Add(d).Format(time.RFC3339Nano) }
	f := func(told sessiontest.Frame, least, most time.Duration) {
		t.Helper()
		if got := time.Duration(told.Num("ttl_ms")) * time.Millisecond; got < least || got > most {
			t.Errorf("%v says %v, want %v to %v", told, got, least, most)
		}
	}
	f(r.Stream("token="+brief(time.Hour), "*/*").Hello, 50*time.Minute, time.Hour+time.Second)
	f(r.WS("token=u").Hello, 0, 0)
	c := r.WS("token=" + brief(time.Hour))
	f(c.Hello, 50*time.Minute, time.Hour+time.Second)
	c.Say(`{"type":"login","token":"` + brief(2*time.Hour) + `"}`)
	f(c.ExpectType("ok"), 110*time.Minute, 2*time.Hour+time.Second)
	c.Say(`{"type":"bind","group":"g","ref":1}`)
	f(c.ExpectType("ok"), 0, 0)
}
