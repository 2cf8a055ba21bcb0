package members_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

func TestLoginBanClosesOnlyThatLogin(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, r *sessiontest.Rig, connect func(string) *holder) {
		open := func(first string, later ...string) *holder {
			c := connect(first)
			for _, token := range later {
				c.login(token)
			}
			c.command("bind", "group", "news", "")
			return c
		}
		closes := map[*holder]bool{
			open("ann sid=a"):              true,
			open("ann sid=a logins=bob"):   true,
			open("ann sid=b", "ann sid=a"): true,
			open("bob sid=b", "ann sid=a"): true,
			open("ann sid=a", "ann sid=b"): false,
			open("ann sid=b"):              false,
			open("ann"):                    false,
			open("bob sid=a"):              false,
			open("bob sid=a", "ann sid=b"): false,
		}
		ban := revocation.Logout("ann", push.LoginOf("a"))
		if err := r.Node.Router.Revocations.Give(&ban, time.Hour); err != nil {
			t.Fatal(err)
		}
		for c, want := range closes {
			var closed bool
			r.Do(func() { closed = r.Table.Revoke(c.h, ban) })
			if closed != want {
				t.Errorf("connection %v: closed %v, want %v", c.h, closed, want)
			}
			if !closed {
				c.command("bind", "group", "sport", "")
			}
		}
		for _, p := range sessiontest.Protos {
			c := r.Raw()
			c.Send(sessiontest.Request(p, "token=ann%20sid%3Da"))
			c.Response(403)
		}
	})
}

func TestRenewalWithAnEndedLoginClosesTheConnection(t *testing.T) {
	r := sessiontest.TokenRig(t)
	inherited := newHolder(r, "ann sid=a", func(c *handover.Conn) { c.SID = 0 }) // as 0.4.0 hands it over
	inherited.restore()
	second := newHolder(r, "bob", nil)
	second.login("ann")
	other := newHolder(r, "bob sid=a", nil)
	ban := revocation.Logout("ann", push.LoginOf("a"))
	if err := r.Node.Router.Revocations.Give(&ban, time.Hour); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*holder{inherited, second} {
		c.command("bind", "group", "news", "")
		c.Say(`{"type":"login","token":"ann sid=a"}`)
		f, err := c.TryRead()
		if err == nil || !strings.Contains(err.Error(), "4001 kicked") {
			t.Errorf("got %v and %v, want close code 4001", f, err)
		}
	}
	other.command("login", "token", "ann sid=a", "login") // a further user, not a renewal
	other.command("bind", "group", "news", "")
	other.has("bob", "news")
}
