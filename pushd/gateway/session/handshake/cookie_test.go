package handshake_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestRefusedCookieNamesTheCause(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Access.Verifier, s.Logins.TokenCookie, s.Logins.AllowOrigins = sessiontest.Tokens{}, "push", []string{"https://shop.example", "*"}
	})
	f := func(header, want string) {
		t.Helper()
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoStream, "", "Cookie: push=u", header))
		var body sessiontest.Frame
		err := json.NewDecoder(c.Response(403).Body).Decode(&body)
		if err != nil || body.Str("code") != "cross_origin" || !strings.Contains(body.Str("error"), want) {
			t.Errorf("%s: got %v, %v, want %q", header, body, err, want)
		}
	}
	f("Origin: https://other.example", `the origin "https://other.example" is not allowed`)
	f("Sec-Fetch-Site: same-origin", `the Host header "push.example"`)
	f("Sec-Fetch-Site: cross-site", "neither Origin nor")
}

func TestMissingCookieIsNamed(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier, s.Logins.TokenCookie = sessiontest.Tokens{}, "push" })
	for _, header := range []string{"Accept: */*", "Cookie: other=u", "Cookie: push="} {
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoStream, "", header))
		var body sessiontest.Frame
		err := json.NewDecoder(c.Response(401).Body).Decode(&body)
		if err != nil || body.Str("code") != "malformed" || !strings.Contains(body.Str("error"), `the cookie "push" is missing`) {
			t.Errorf("%s: got %v, %v, want the name of the cookie", header, body, err)
		}
	}
}

// The client sees only in the hello frame that its cookie now belongs to another user.
func TestHelloNamesTheCookiesUserAfterAWait(t *testing.T) {
	late := &sessiontest.LateStore{Acks: map[string]uint64{}}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Store.Inbox, s.Store.OpenWait = late, time.Hour
		s.Store.Expected = func() bool { return true }
		s.Access.Verifier, s.Logins.TokenCookie, s.Logins.AllowOrigins = sessiontest.Tokens{}, "push", []string{"https://shop.example"}
	})
	c := r.Raw()
	c.Send(sessiontest.Request(push.ProtoStream, "", "Cookie: push=u", "Origin: https://shop.example"))
	r.Eventually("the login waits", func() bool { return r.Handshakes.Waiting() == 1 })
	late.Mu.Lock()
	late.Open = true
	late.Mu.Unlock()
	var hello sessiontest.Frame
	if err := json.NewDecoder(c.Response(200).Body).Decode(&hello); err != nil || hello.Str("user") != "u" {
		t.Errorf("got %v, %v", hello, err)
	}
}
