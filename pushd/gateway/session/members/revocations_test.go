package members_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// The claims of tokens from before and after the revocations of these tests.
const (
	earlier = " iat=1"
	later   = " iat=9000000000000000"
)

func record(r *sessiontest.Rig, e revocation.Entry, lasts time.Duration) revocation.Entry {
	if err := r.Node.Router.Revocations.Give(&e, lasts); err != nil {
		r.T.Fatal(err)
	}
	return e
}

func TestRemovalYieldsOnlyToALaterTokenThatNamesTheGroup(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, r *sessiontest.Rig, connect func(string) *holder) {
		leaves := map[*holder]bool{}
		for token, want := range map[string]bool{"ann binds=room": true, "ann binds=room" + earlier: true, "ann binds=ro*" + later: true,
			"ann binds=room" + later: false, "ann groups=room" + later: false} {
			c := connect(token)
			c.command("bind", "group", "room", "")
			leaves[c] = want
		}
		removal := record(r, revocation.Removal("ann", "room"), time.Hour)
		for c, want := range leaves {
			r.Do(func() {
				if got := r.Table.Revoke(c.h, removal); got != want {
					t.Errorf("connection %v: left %v, want %v", c.h, got, want)
				}
			})
		}
		f := func(token, wantCode string) {
			t.Helper()
			if answer := connect(token).command("bind", "group", "room", wantCode); wantCode != "" && answer.Str("reason") != "removed" {
				t.Errorf("%s: %v", token, answer)
			}
		}
		f("ann binds=room"+earlier, "group")
		f("ann binds=ro*"+later, "group")
		f("ann binds=room"+later, "")
		connect("ann groups=room"+later).has("ann", "room")

		record(r, revocation.Removal("ann", "room"), 0) // as after orders.ttl
		f("ann binds=ro*"+earlier, "group")
		f("ann binds=ro*"+later, "")
		record(r, removal.Lift(), 0)
		f("ann binds=room"+earlier, "")
	})
}

func TestRenewedTokenInvitesAgain(t *testing.T) {
	withAndWithoutUpgrades(t, func(_ *testing.T, r *sessiontest.Rig, connect func(string) *holder) {
		c := connect("ann groups=room" + earlier)
		removal := record(r, revocation.Removal("ann", "room"), time.Hour)
		r.Do(func() { r.Table.Revoke(c.h, removal) })
		c.login("ann groups=room" + earlier)
		c.command("bind", "group", "room", "group")
		c.login("ann groups=room" + later)
		c.has("ann", "room")
	})
}

func TestChangedRightsCloseOnlyEarlierTokens(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, r *sessiontest.Rig, connect func(string) *holder) {
		old, renewed, proxy, idle := connect("ann"+earlier), connect("ann"+earlier), connect("bob logins=ann"+earlier), connect("bob logins=ann"+earlier)
		renewed.login("ann" + later)
		proxy.command("login", "user", "ann", "")
		changed := record(r, revocation.Tokens("ann"), 0)
		for _, c := range []*holder{old, renewed, proxy} {
			r.Do(func() { r.Table.Revoke(c.h, changed) })
		}
		for _, c := range []*holder{old, proxy} {
			if f, err := c.TryRead(); err == nil || !strings.Contains(err.Error(), "4201") {
				t.Errorf("got %v and %v, want close code 4201", f, err)
			}
		}
		renewed.command("login", "token", "ann"+earlier, "login")
		idle.command("login", "user", "ann", "login")
		for _, p := range sessiontest.Protos {
			c := r.Raw()
			c.Send(sessiontest.Request(p, "token=ann"))
			c.Response(401)
		}
	})
}
