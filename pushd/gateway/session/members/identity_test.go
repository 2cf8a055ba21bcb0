package members_test

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestLoginAndLogoutOfFurtherUsers(t *testing.T) {
	r := sessiontest.New(t, "conn.users_max", "3")
	c := r.WS("user=a")
	f := func(user string, want int) {
		t.Helper()
		if n := r.Send(user, `"`+user+`"`, slab.Meta{}); n != want {
			t.Fatalf("%s is on %d connections, want %d", user, n, want)
		} else if n > 0 {
			c.ExpectData(user)
		}
	}
	f("b", 0)
	c.Ask(`{"type":"login","user":"pushd-probe-check-1"}`, "error", "login") // a reserved name
	c.Ask(`{"type":"login","user":"b","ref":1}`, "ok", "")
	f("a", 1)
	f("b", 1)
	c.Ask(`{"type":"login","user":"b"}`, "ok", "") // twice is once
	f("b", 1)
	c.Ask(`{"type":"login","user":"c"}`, "ok", "")
	c.Ask(`{"type":"login","user":"d"}`, "error", "login") // conn.users_max
	f("d", 0)
	c.Ask(`{"type":"logout","user":"b"}`, "ok", "")
	f("b", 0)
	f("a", 1)
	f("c", 1)
	c.Ask(`{"type":"logout","user":"b"}`, "error", "login")
	c.Ask(`{"type":"login","user":"d"}`, "ok", "")
	f("d", 1)
	c.Ask(`{"type":"logout","user":"a"}`, "ok", "")
	c.Ask(`{"type":"logout","user":"d"}`, "ok", "")
	c.Ask(`{"type":"logout","user":"c"}`, "ok", "")
	f("a", 0)
	c.Ask(`{"type":"login","token":"x"}`, "error", "login") // no tokens here
	c.Ask(`{"type":"login","user":"a"}`, "ok", "")
	f("a", 1)
}

func TestTokenSaysWhoMayBeLoggedIn(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} })
	f := func(token, command, typ, code string) {
		t.Helper()
		r.WS("token="+token).Ask(command, typ, code)
	}
	f("u", `{"type":"login","user":"bob"}`, "error", "login")
	f("u", `{"type":"login","token":"bob"}`, "ok", "")
	f("u", `{"type":"login","token":"bob","user":"eve"}`, "error", "login")
	f("u", `{"type":"login","token":"ann","user":"bob"}`, "ok", "")
	f("u", `{"type":"login","token":"late"}`, "error", "login")
	f("ann", `{"type":"login","user":"bob"}`, "ok", "")
	f("ann", `{"type":"login","user":"eve"}`, "error", "login")
	f("boss", `{"type":"login","user":"eve"}`, "ok", "")
}

func TestTokenSaysWhichGroupsMayBeJoined(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} })
	f := func(c *sessiontest.Client, group, typ, code string) {
		t.Helper()
		c.Ask(`{"type":"bind","group":"`+group+`"}`, typ, code)
	}
	some, none, any := r.WS("token=binds-news+shop:*"), r.WS("token=binds-"), r.WS("token=u")
	f(some, "news", "ok", "")
	f(some, "shop:7", "ok", "")
	f(some, "staff", "error", "forbidden")
	f(none, "news", "error", "forbidden")
	f(any, "news", "error", "forbidden")
	r.SetKnob("groups.open", "on")
	f(any, "staff", "ok", "")
	f(none, "news", "error", "forbidden")
	f(some, "news", "ok", "")
	some.Ask(`{"type":"login","token":"binds-staff"}`, "ok", "") // a new token of the same user
	f(some, "staff", "ok", "")
	f(some, "shop:8", "error", "forbidden")
	some.Ask(`{"type":"login","token":"bob"}`, "ok", "") // that of another one changes nothing
	f(some, "staff", "ok", "")
}

// TestTokenWaitsForKeys: a request stays open until its keys have come, and is not
// answered as if the token were bad when they do not.
func TestTokenWaitsForKeys(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} }, "handshake.timeout", "3s", "close.wait", "100ms")
	for _, query := range []string{"token=new-1", "token=new-500"} {
		r.WS(query).Ask(`{"type":"ping"}`, "pong", "")
		r.Stream(query, "*/*")
		r.Stream(query+"&poll=1", "*/*")
	}
	c := r.WS("token=u")
	c.Ask(`{"type":"login","token":"new-9000"}`, "ok", "")
	c.Ask(`{"type":"login","token":"lost"}`, "error", "keys")
	page, other := r.Raw(), r.Raw()
	page.Send(sessiontest.Request(push.ProtoWS, "token=lost", "Sec-WebSocket-Protocol: push.v1"))
	other.Send(sessiontest.Request(push.ProtoStream, "token=lost"))
	page.Response(101)
	if f := page.Frame(); !strings.Contains(string(f.Payload), `"code":"keys"`) {
		t.Errorf("a page is told %q", f.Payload)
	}
	page.ExpectClose(push.CloseHandshakeTimeout)
	if b, _ := io.ReadAll(other.Response(503).Body); !strings.Contains(string(b), `"code":"keys"`) {
		t.Errorf("others are told %q", b)
	}
}

func TestRefusedTokens(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} })
	f := func(query, code string, why push.CloseReason) {
		t.Helper()
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoWS, query))
		resp := c.Response(401)
		b, _ := io.ReadAll(resp.Body)
		var body sessiontest.Frame
		if json.Unmarshal(b, &body) != nil || body.Str("code") != code || resp.Header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s: %q", query, b)
		}
		c.Close()
		r.Eventually("closed", r.Closed(why))
	}
	f("user=u", "malformed", push.CloseAuth)
	f("token=late", "expired", push.CloseExpired)
}

func TestGroupsOfATokenThatAreTooMany(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} }, "conn.groups_max", "3")
	c := r.WS("token=crowd")
	if e := c.ExpectType("error"); e.Str("code") != "group" || !strings.Contains(e.Str("message"), "253 of 256") {
		t.Errorf("told %v", e)
	}
	if n := r.Node.Router.Counts().Groups; n != 3 {
		t.Errorf("%d groups, want 3", n)
	}
}

func TestTooManySessionsOfAUser(t *testing.T) {
	r := sessiontest.New(t, "user.sessions_max", "2", "close.wait", "300ms") // a single tick can pass before the refusal is written
	r.WS("user=u")
	r.Stream("user=u", "*/*")
	r.RawWS("user=u").ExpectClose(push.CloseSessions)
	c := r.Raw()
	c.Send(sessiontest.Request(push.ProtoSSE, "user=u"))
	if b, _ := io.ReadAll(c.Response(200).Body); !strings.Contains(string(b), `{"type":"close","code":4107,"reason":"sessions"}`) {
		t.Errorf("told %q", b)
	}
	c.Close()
	r.Eventually("both refused", func() bool { return r.Table.Live() == 2 })
}

func TestExpiryClosesAndFlushesFirst(t *testing.T) {
	t.Parallel()
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} })
	brief := func(d time.Duration) string {
		return "token=brief-" + time.Now().UTC().Add(d).Format("2006-01-02T15:04:05.999Z")
	}
	c := r.RawWS(brief(1500 * time.Millisecond))
	s := r.Stream(brief(1500*time.Millisecond), "text/event-stream")
	long := r.RawWS(brief((1<<32 + 1) * time.Second)) // more seconds than 32 bits hold
	r.Send("brief", "1", slab.Meta{})
	if f := c.Frame(); !strings.Contains(string(f.Payload), `"data":1`) {
		t.Errorf("frame %q", f.Payload)
	}
	c.ExpectClose(push.CloseExpired)
	s.ExpectData("1")
	if f := s.ExpectType("close"); f.Num("code") != 4201 || f.Str("reason") != "expired" {
		t.Errorf("told %v", f)
	}
	r.Send("brief", "2", slab.Meta{})
	long.Frame()
	if f := long.Frame(); !strings.Contains(string(f.Payload), `"data":2`) {
		t.Errorf("frame %q", f.Payload)
	}
}
