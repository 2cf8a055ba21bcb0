package members_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// What a back end says of a user holds for open connections and for those to come.
func TestBackEndSaysWhoIsInAGroup(t *testing.T) {
	r := sessiontest.New(t)
	order := func(user, group string, in bool) {
		t.Helper()
		e := revocation.Removal(user, group)
		if in {
			e = revocation.Addition(user, group)
		}
		if err := r.Node.Router.Revocations.Give(&e, time.Hour); err != nil {
			t.Fatal(err)
		}
		for _, h := range r.Node.Router.Sessions(user) {
			r.Do(func() {
				if err, ok := r.Table.Move(h, group, in); err != nil || !ok {
					t.Errorf("%s, %s: %v, %v", user, group, err, ok)
				}
			})
		}
	}
	before := r.WS("user=ann")
	order("ann", "news", true)
	after := r.Stream("user=ann", "*/*")
	r.SendGroup("news", "1", 0)
	before.ExpectData("1")
	after.ExpectData("1")
	before.Say(`{"type":"login","user":"bob"}`)
	before.ExpectType("ok")
	order("bob", "staff", true)
	r.SendGroup("staff", "2", 0)
	before.ExpectData("2")

	order("ann", "news", false)
	before.Ask(`{"type":"bind","group":"news"}`, "error", "group")
	if c := r.Stream("user=ann&group=news", "*/*"); c.ExpectType("error").Str("code") != "group" {
		t.Error("a request brings a user back into a group")
	}
	order("ann", "news", true)
	r.SendGroup("news", "3", 0)
	before.ExpectData("3")
	after.ExpectData("3")

	var users []string
	idx, _ := r.Node.Router.GroupLookup([]byte("news"))
	r.Do(func() {
		for cursor, done := uint32(0), false; !done; {
			cursor, done = r.Table.Roll(idx, cursor, 1, func(names []string) { users = append(users, names...) })
		}
	})
	if got := strings.Join(users, " "); strings.Count(got, "ann") != 3 || strings.Count(got, "bob") != 1 {
		t.Errorf("in the group are %s", got)
	}
}

// A resuming client gets the missed messages of a group that a back end assigned, as of a group that it requested.
func TestOrderedGroupsCountForResumption(t *testing.T) {
	r := sessiontest.New(t)
	if err := r.Node.Router.Revocations.Give(new(revocation.Addition("ann", "news")), time.Hour); err != nil {
		t.Fatal(err)
	}
	c := r.Stream("user=ann&resume=1", "*/*")
	c.Conn.Close()
	r.Eventually("gone", func() bool { return r.Table.Live() == 0 })
	r.SendLogged("news", 1)
	r.Stream("user=ann&resume=1&last="+c.Hello.Str("pos"), "*/*").ExpectData("1")
}

func TestBarredUserStaysAway(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=bob")
	if err := r.Node.Router.Revocations.Give(new(revocation.Ban("ann")), time.Hour); err != nil {
		t.Fatal(err)
	}
	c.Ask(`{"type":"login","user":"ann"}`, "error", "login")
	for _, p := range sessiontest.Protos {
		c := r.Raw()
		c.Send(sessiontest.Request(p, "user=ann"))
		if b, _ := io.ReadAll(c.Response(403).Body); !strings.Contains(string(b), `"code":"barred"`) {
			t.Errorf("%s is told %q", p, b)
		}
		c.Close()
	}
	page := r.Raw()
	page.Send(sessiontest.Request(push.ProtoWS, "user=ann", "Sec-WebSocket-Protocol: push.v1"))
	page.Response(101)
	page.ExpectClose(push.CloseKicked)
	if err := r.Node.Router.Revocations.Give(new(revocation.Ban("ann").Lift()), 0); err != nil {
		t.Fatal(err)
	}
	r.WS("user=ann")
	r.Send("ann", "1", slab.Meta{})
}
