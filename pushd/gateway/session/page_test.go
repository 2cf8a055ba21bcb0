package session

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
)

// Without tokens a client is who it says. A visitor of any web page would be
// everybody, were pages of other hosts let in.
func TestForeignPagesNeedTokensOrAListing(t *testing.T) {
	f := func(r *rig, origin, query string, ok bool) {
		t.Helper()
		for _, p := range protos {
			c := r.raw()
			c.write(request(p, query, "Origin: "+origin))
			switch {
			case !ok:
				resp := c.response(403)
				b, _ := io.ReadAll(resp.Body)
				var body frame
				if json.Unmarshal(b, &body) != nil || body.str("code") != "cross_origin" || !strings.Contains(body.str("error"), "--cors-allow-origins") {
					t.Errorf("%s is told %q", origin, b)
				}
			case p == push.ProtoWS:
				c.response(101)
			default:
				c.response(200)
			}
			c.reset()
		}
	}
	open := startRigWith(t, false, func(s *conn.Shared) { s.AllowOrigins = []string{"http://shop.example"} })
	f(open, "https://evil.example", "user=u", false)
	f(open, "null", "user=u", false)
	f(open, "http://shop.example", "user=u", true)
	f(open, "https://push.example", "user=u", true) // the host that is asked

	for site, status := range map[string]int{"cross-site": 403, "none": 200} { // a picture; the address bar
		c := open.raw()
		c.write(request(push.ProtoStream, "user=u", "Sec-Fetch-Site: "+site))
		c.response(status)
	}

	page := open.raw() // which is not told a status
	page.write(request(push.ProtoWS, "user=u", "Origin: https://evil.example", "Sec-WebSocket-Protocol: push.v1"))
	page.response(101)
	if f := page.frame(); !strings.Contains(string(f.Payload), `"code":"cross_origin"`) {
		t.Errorf("a page is told %q", f.Payload)
	}
	if f := page.frame(); f.Op != wstest.CloseOp || !strings.Contains(string(f.Payload), "auth") {
		t.Errorf("a page is told %q, want close auth", f.Payload)
	}

	f(startRigWith(t, false, func(s *conn.Shared) { s.AllowOrigins = []string{"*"} }), "https://any.example", "user=u", true)
	f(startRigWith(t, false, func(s *conn.Shared) { s.Verifier = tokens{} }), "https://any.example", "token=u", true)
}

// Pages see neither Ping frames nor comments.
func TestPingsThatPagesSee(t *testing.T) {
	t.Parallel()
	r := newRig(t, "heartbeat.ws.interval", "1s", "heartbeat.sse.interval", "1s", "heartbeat.stream.interval", "1s")
	for _, c := range []*client{r.ws("user=u&ping=text"), r.stream("user=u&ping=text", "text/event-stream"), r.stream("user=u&ping=text", "*/*")} {
		c.expectType("ping")
		c.expectType("ping")
	}
	c := r.rawWS("user=u&ping=text") // the frame that asks for an answer comes all the same
	if f := c.frame(); f.Op != wstest.PingOp {
		t.Errorf("frame %d %q, want a Ping", f.Op, f.Payload)
	}
}

// A client learns how long its token lasts without reading it.
func TestClientIsToldWhenItsTokenEnds(t *testing.T) {
	r := startRigWith(t, false, func(s *conn.Shared) { s.Verifier = tokens{} })
	brief := func(d time.Duration) string { return "brief-" + time.Now().UTC().Add(d).Format(time.RFC3339Nano) }
	f := func(told frame, least, most time.Duration) {
		t.Helper()
		if got := time.Duration(told.num("ttl_ms")) * time.Millisecond; got < least || got > most {
			t.Errorf("%v says %v, want %v to %v", told, got, least, most)
		}
	}
	f(r.stream("token="+brief(time.Hour), "*/*").hello, 50*time.Minute, time.Hour+time.Second)
	f(r.ws("token=u").hello, 0, 0)
	c := r.ws("token=" + brief(time.Hour))
	f(c.hello, 50*time.Minute, time.Hour+time.Second)
	c.say(`{"type":"login","token":"` + brief(2*time.Hour) + `"}`)
	f(c.expectType("ok"), 110*time.Minute, 2*time.Hour+time.Second)
	c.say(`{"type":"bind","group":"g","ref":1}`)
	f(c.expectType("ok"), 0, 0)
}
