package members_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// holder is a connection with tokens. Before each command, upgrade is applied to the handover
// record of its users, groups and rights, which are then restored from that record.
type holder struct {
	*sessiontest.Client
	r       *sessiontest.Rig
	h       push.Handle
	upgrade func(*handover.Conn)
}

func newHolder(r *sessiontest.Rig, token string, upgrade func(*handover.Conn)) *holder {
	c := r.WS("token=" + url.QueryEscape(token))
	h, err := push.ParseHandle(c.Hello.Str("conn"))
	if err != nil {
		r.T.Fatal(err)
	}
	return &holder{c, r, h, upgrade}
}

func (c *holder) command(typ, field, value, wantCode string) sessiontest.Frame {
	c.T.Helper()
	if c.upgrade != nil {
		c.restore()
	}
	text, _ := json.Marshal(map[string]string{"type": typ, field: value})
	if wantCode != "" {
		return c.Ask(string(text), "error", wantCode)
	}
	return c.Ask(string(text), "ok", "")
}

func (c *holder) restore() {
	c.r.Do(func() {
		r, slot := c.r, c.h.Slot()
		var sent, got handover.Conn
		var record handover.Enc
		r.Members.HandOver(slot, r.Conns.At(c.h), &sent)
		c.upgrade(&sent)
		sent.Append(&record)
		r.Members.Leave(slot, r.Conns.At(c.h))
		if err := got.Read(record); err != nil {
			c.T.Error(err)
		}
		if err := r.Members.TakeOver(slot, r.Conns.At(c.h), &got); err != nil {
			c.T.Error(err)
		}
	})
}

func (c *holder) login(token string) sessiontest.Frame {
	c.T.Helper()
	return c.command("login", "token", token, "")
}

func (c *holder) has(users, groups string) {
	c.T.Helper()
	var u, g []string
	c.r.Do(func() {
		conn := c.r.Conns.At(c.h)
		u, g = c.r.Node.Router.Users(c.h, conn.Users), c.r.Members.GroupNames(conn)
	})
	slices.Sort(u)
	slices.Sort(g)
	if strings.Join(u, " ") != users || strings.Join(g, " ") != groups {
		c.T.Fatalf("users %v and groups %v, want [%s] and [%s]", u, g, users, groups)
	}
}

func (c *holder) endsIn(answer sessiontest.Frame, hours int) {
	c.T.Helper()
	if got := (time.Duration(answer.Num("ttl_ms")) * time.Millisecond).Round(time.Hour); got != time.Duration(hours)*time.Hour {
		c.T.Fatalf("the connection ends in %v, want %d h", got, hours)
	}
}

// withAndWithoutUpgrades runs a test twice, the second time with a handover before each command.
func withAndWithoutUpgrades(t *testing.T, test func(t *testing.T, r *sessiontest.Rig, connect func(token string) *holder)) {
	for name, upgrade := range map[string]func(*handover.Conn){"one process": nil, "upgraded": func(*handover.Conn) {}} {
		t.Run(name, func(t *testing.T) {
			r := sessiontest.TokenRig(t)
			test(t, r, func(token string) *holder { return newHolder(r, token, upgrade) })
		})
	}
}

func TestEachLoginKeepsItsOwnExpiry(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, _ *sessiontest.Rig, connect func(string) *holder) {
		c := connect("ann ttl=2h")
		c.endsIn(c.login("bob ttl=9h"), 2)
		c.endsIn(c.login("bob ttl=9h"), 2)
		c.endsIn(c.login("ann ttl=20h"), 9)
		c.endsIn(c.login("cy ttl=1h"), 1)
		c.endsIn(c.login("ann ttl=30h"), 1)
		c.endsIn(c.command("logout", "user", "cy", ""), 9)
		c.endsIn(c.command("logout", "user", "bob", ""), 30)
		c.endsIn(c.command("logout", "user", "ann", ""), 30)

		c = connect("ann logins=bob ttl=2h")
		c.command("login", "user", "bob", "")
		c.endsIn(c.login("bob ttl=9h"), 2)
		c.endsIn(c.command("logout", "user", "ann", ""), 9)
		c.command("login", "user", "ann", "login") // her token ended with her login
	})
}

func TestTwoTokensGiveNoRightThatNeitherHas(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, _ *sessiontest.Rig, connect func(string) *holder) {
		c := connect("shop:ann")
		c.login("chat:ann binds=chat:lobby")
		c.command("bind", "group", "chat:board", "forbidden")
		c.command("bind", "group", "chat:lobby", "")
		c.command("bind", "group", "shop:sale", "")
		c.login("chat:ann binds=chat:lobby")
		c.has("chat:ann shop:ann", "chat:lobby shop:sale")
		if left := c.command("logout", "user", "chat:ann", "")["left"]; fmt.Sprint(left) != "[chat:lobby]" {
			t.Errorf("left %v", left)
		}
		c.command("bind", "group", "chat:lobby", "forbidden")
		c.has("shop:ann", "shop:sale")
	})
}

func TestRenewedTokenReplacesRights(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, r *sessiontest.Rig, connect func(string) *holder) {
		c := connect("ann groups=staff,news,muted binds=room:* logins=bob,cy")
		c.command("bind", "group", "room:1", "")
		c.command("bind", "group", "room:2", "")
		c.command("unbind", "group", "muted", "")
		c.command("login", "user", "bob", "")
		c.command("login", "user", "cy", "")
		ok := c.login("ann groups=news,muted,sport binds=room:2 logins=cy")
		if got := fmt.Sprint(ok["left"], ok["logged_out"]); got != "[room:1 staff] [bob]" {
			t.Errorf("left and logged out: %s", got)
		}
		c.has("ann cy", "news room:2 sport")
		c.command("login", "user", "bob", "login")

		c = connect("di groups=staff,muted") // may bind any group, and has not
		c.command("unbind", "group", "muted", "")
		r.Do(func() { _, _ = r.Table.Move(c.h, "added", true) })
		c.login("di groups=muted")
		c.has("di", "added")
		c.command("logout", "user", "di", "")
		c.login("ed")
		c.has("ed", "")
	})
}

func TestOrdinaryConnectionStoresNoGrant(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, r *sessiontest.Rig, connect func(string) *holder) {
		c := connect("ann groups=a,b binds=c")
		c.command("bind", "group", "c", "")
		c.login("ann groups=b,d binds=c")
		c.login("bob")
		c.command("logout", "user", "bob", "")
		c.has("ann", "b c d")
		r.Do(func() {
			if n := r.Members.StoredGrants(); n != 0 {
				t.Errorf("%d connections have stored grants", n)
			}
		})
	})
}

func TestLongListOfLeftGroupsIsCut(t *testing.T) {
	var groups []string
	for i := range 20 {
		groups = append(groups, fmt.Sprintf("%0200d", i))
	}
	r := sessiontest.TokenRig(t)
	r.SetKnob("queue.control_bytes_max", "1KiB")
	c := newHolder(r, "ann groups="+strings.Join(groups, ","), nil)
	if ok := c.login("ann"); ok["more"] != true || len(ok["left"].([]any)) != 3 {
		t.Errorf("answer %v", ok)
	}
	c.has("ann", "")
}
