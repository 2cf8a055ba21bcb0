package session

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// claimTokens verifies tokens of the form "ann groups=a,b binds= logins=bob ttl=1h".
type claimTokens struct{}

func (claimTokens) Verify(token string, _ time.Duration) (auth.Identity, error) {
	words := strings.Fields(token)
	id := auth.Identity{Users: words[:1], Expires: time.Now().Add(100 * time.Hour)}
	for _, claim := range words[1:] {
		name, value, _ := strings.Cut(claim, "=")
		list := append([]string{}, strings.Fields(strings.ReplaceAll(value, ",", " "))...)
		switch name {
		case "groups":
			id.Groups = list
		case "binds":
			id.Binds = list
		case "logins":
			id.Logins = list
		case "ttl":
			ttl, _ := time.ParseDuration(value)
			id.Expires = time.Now().Add(ttl)
		}
	}
	return id, nil
}

// holder is a connection with tokens. Before each command, upgrade is applied to the handover
// record of its users, groups and rights, which are then restored from that record.
type holder struct {
	*client
	r       *rig
	h       push.Handle
	upgrade func(*handover.Conn)
}

func tokenRig(t *testing.T) *rig {
	return startRigWith(t, false, func(s *conn.Shared) {
		s.Verifier, s.Apps = claimTokens{}, apps.New(knob.NewRegistry(), []string{"shop", "chat"})
	})
}

func (r *rig) holder(token string, upgrade func(*handover.Conn)) *holder {
	c := r.ws("token=" + url.QueryEscape(token))
	h, err := push.ParseHandle(c.hello.str("conn"))
	if err != nil {
		r.t.Fatal(err)
	}
	return &holder{c, r, h, upgrade}
}

func (c *holder) command(typ, field, value, wantCode string) frame {
	c.t.Helper()
	if c.upgrade != nil {
		c.restore()
	}
	text, _ := json.Marshal(map[string]string{"type": typ, field: value})
	if wantCode != "" {
		return c.ask(string(text), "error", wantCode)
	}
	return c.ask(string(text), "ok", "")
}

func (c *holder) restore() {
	c.r.do(func() {
		t, slot := c.r.table, c.h.Slot()
		var sent, got handover.Conn
		var record handover.Enc
		t.members.HandOver(slot, t.At(c.h), &sent)
		c.upgrade(&sent)
		sent.Append(&record)
		t.members.Leave(slot, t.At(c.h))
		if err := got.Read(record); err != nil {
			c.t.Error(err)
		}
		if err := t.members.TakeOver(slot, t.At(c.h), &got); err != nil {
			c.t.Error(err)
		}
	})
}

func (c *holder) login(token string) frame {
	c.t.Helper()
	return c.command("login", "token", token, "")
}

func (c *holder) has(users, groups string) {
	c.t.Helper()
	var u, g []string
	c.r.do(func() {
		conn := c.r.table.At(c.h)
		u, g = c.r.s.Router.Users(c.h, conn.Users), c.r.table.mail.GroupsOf(conn)
	})
	slices.Sort(u)
	slices.Sort(g)
	if strings.Join(u, " ") != users || strings.Join(g, " ") != groups {
		c.t.Fatalf("users %v and groups %v, want [%s] and [%s]", u, g, users, groups)
	}
}

func (c *holder) endsIn(answer frame, hours int) {
	c.t.Helper()
	if got := (time.Duration(answer.num("ttl_ms")) * time.Millisecond).Round(time.Hour); got != time.Duration(hours)*time.Hour {
		c.t.Fatalf("the connection ends in %v, want %d h", got, hours)
	}
}

// withAndWithoutUpgrades runs a test twice, the second time with a handover before each command.
func withAndWithoutUpgrades(t *testing.T, test func(t *testing.T, r *rig, connect func(token string) *holder)) {
	for name, upgrade := range map[string]func(*handover.Conn){"one process": nil, "upgraded": func(*handover.Conn) {}} {
		t.Run(name, func(t *testing.T) {
			r := tokenRig(t)
			test(t, r, func(token string) *holder { return r.holder(token, upgrade) })
		})
	}
}

func TestEachLoginKeepsItsOwnExpiry(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, _ *rig, connect func(string) *holder) {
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
	withAndWithoutUpgrades(t, func(t *testing.T, _ *rig, connect func(string) *holder) {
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
	withAndWithoutUpgrades(t, func(t *testing.T, r *rig, connect func(string) *holder) {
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
		r.do(func() { _, _ = r.table.Move(c.h, "added", true) })
		c.login("di groups=muted")
		c.has("di", "added")
		c.command("logout", "user", "di", "")
		c.login("ed")
		c.has("ed", "")
	})
}

func TestRightsFromABuildWithOneSetPerConnection(t *testing.T) {
	r := tokenRig(t)
	c := r.holder("shop:ann groups=staff ttl=2h", nil)
	c.command("bind", "group", "shop:sale", "")
	c.login("chat:bob binds= ttl=3h")
	c.upgrade = func(d *handover.Conn) { d.Origins, d.Grants, d.Logins = nil, nil, nil }
	c.restore()
	c.upgrade = nil
	c.command("bind", "group", "chat:board", "forbidden")
	c.endsIn(c.login("chat:bob binds= ttl=9h"), 2)
	c.has("chat:bob shop:ann", "shop:sale staff")
	c.endsIn(c.login("shop:ann groups=news ttl=20h"), 9)
	c.has("chat:bob shop:ann", "news shop:sale")
}

func TestOrdinaryConnectionStoresNoGrant(t *testing.T) {
	withAndWithoutUpgrades(t, func(t *testing.T, r *rig, connect func(string) *holder) {
		c := connect("ann groups=a,b binds=c")
		c.command("bind", "group", "c", "")
		c.login("ann groups=b,d binds=c")
		c.login("bob")
		c.command("logout", "user", "bob", "")
		c.has("ann", "b c d")
		r.do(func() {
			if n := len(r.table.members.Grants); n != 0 {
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
	r := tokenRig(t)
	r.turn("queue.control_bytes_max", "1KiB")
	c := r.holder("ann groups="+strings.Join(groups, ","), nil)
	if ok := c.login("ann"); ok["more"] != true || len(ok["left"].([]any)) != 3 {
		t.Errorf("answer %v", ok)
	}
	c.has("ann", "")
}
