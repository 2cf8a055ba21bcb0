package session

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// What a back end says of a user holds for open connections and for those to come.
func TestBackEndSaysWhoIsInAGroup(t *testing.T) {
	r := newRig(t)
	orders := &r.s.Router.Orders
	order := func(user, group string, in bool) {
		t.Helper()
		if err := orders.Member(user, group, in); err != nil {
			t.Fatal(err)
		}
		for _, h := range r.s.Router.Sessions(user) {
			r.do(func() {
				if err, ok := r.table.Move(h, group, in); err != nil || !ok {
					t.Errorf("%s, %s: %v, %v", user, group, err, ok)
				}
			})
		}
	}
	before := r.ws("user=ann")
	order("ann", "news", true)
	after := r.stream("user=ann", "*/*")
	r.sendGroup("news", "1", 0)
	before.expectData("1")
	after.expectData("1")
	before.say(`{"type":"login","user":"bob"}`)
	before.expectType("ok")
	order("bob", "staff", true)
	r.sendGroup("staff", "2", 0)
	before.expectData("2")

	order("ann", "news", false)
	before.ask(`{"type":"bind","group":"news"}`, "error", "group")
	if c := r.stream("user=ann&group=news", "*/*"); c.expectType("error").str("code") != "group" {
		t.Error("a request brings a user back into a group")
	}
	order("ann", "news", true)
	r.sendGroup("news", "3", 0)
	before.expectData("3")
	after.expectData("3")

	var users []string
	idx, _ := r.s.Router.GroupLookup([]byte("news"))
	r.do(func() {
		for cursor, done := uint32(0), false; !done; {
			cursor, done = r.table.Roll(idx, cursor, 1, func(names []string) { users = append(users, names...) })
		}
	})
	if got := strings.Join(users, " "); strings.Count(got, "ann") != 3 || strings.Count(got, "bob") != 1 {
		t.Errorf("in the group are %s", got)
	}
}

// Who comes back into a group by an order may have missed something, as by a request.
func TestOrderedGroupsCountForResumption(t *testing.T) {
	r := newRig(t)
	if err := r.s.Router.Orders.Member("ann", "news", true); err != nil {
		t.Fatal(err)
	}
	c := r.stream("user=ann&resume=1", "*/*")
	c.conn.Close()
	r.eventually("gone", func() bool { return r.table.Live() == 0 })
	r.do(func() { r.s.Router.Send([]byte("news")) })
	r.stream("user=ann&resume=1&last="+c.hello.str("pos"), "*/*").expectType("gap")
}

func TestBarredUserStaysAway(t *testing.T) {
	r := newRig(t)
	c := r.ws("user=bob")
	if err := r.s.Router.Orders.Bar("ann", time.Hour); err != nil {
		t.Fatal(err)
	}
	c.ask(`{"type":"login","user":"ann"}`, "error", "login")
	for _, p := range protos {
		c := r.raw()
		c.write(request(p, "user=ann"))
		if b, _ := io.ReadAll(c.response(403).Body); !strings.Contains(string(b), `"code":"barred"`) {
			t.Errorf("%s is told %q", p, b)
		}
		c.Close()
	}
	page := r.raw()
	page.write(request(push.ProtoWS, "user=ann", "Sec-WebSocket-Protocol: push.v1"))
	page.response(101)
	page.expectClose(push.CloseKicked)
	if err := r.s.Router.Orders.Bar("ann", 0); err != nil {
		t.Fatal(err)
	}
	r.ws("user=ann")
	r.send("ann", "1", slab.Meta{})
}
