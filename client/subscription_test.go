package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

func gpos(n int) string { return fmt.Sprintf("%016x", n) }

func groupMessage(group string, n int) string {
	return fmt.Sprintf(`{"group":%q,"gpos":%q,"data":%d}`, group, gpos(n), n)
}

// recorder notes the messages and gaps of a subscription.
type recorder struct {
	mu   sync.Mutex
	seen []string
}

func (r *recorder) options(pos string) SubscriptionOptions {
	note := func(s string) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.seen = append(r.seen, s)
		return nil
	}
	return SubscriptionOptions{
		Pos:       pos,
		OnMessage: func(_ context.Context, m Message) error { return note(string(m.Data)) },
		OnGap:     func(_ context.Context, g Gap) error { return note(g.Reason) },
	}
}

func (r *recorder) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.seen)
}

func same(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// reconnect drops the connection and returns the next one.
func (w *world) reconnect() *end {
	w.line().close(1012, "")
	l, _ := w.next()
	return l
}

func TestGroupResumesOrReportsAGap(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		var r recorder
		s := w.Subscribe("a", r.options(""))
		l := w.line()
		l.hello("")
		same(t, l.commands(), `{"type":"bind","ref":1,"group":"a","resume":true}`)
		l.say(`{"type":"ok","ref":1}`, groupMessage("a", 1))

		w.reconnect().hello(`,"subscribed":[]`) // a refused login keeps the position
		l = w.reconnect()
		same(t, l.query["subscribe"], "a@"+gpos(1))
		l.hello(`,"subscribed":[1]`)
		same(t, l.answer())
		l.say(`{"type":"gap","reason":"replay","after":"e-1"}`, groupMessage("a", 2), `{"type":"gap","reason":"overflow"}`, `{"type":"gap","reason":"replay","group":"a","gpos":"`+gpos(3)+`"}`)
		same(t, r.all(), "1", "2", "overflow", "replay")

		l = w.reconnect()
		same(t, l.query["subscribe"], "a@"+gpos(3))
		l.hello("") // release 0.2.0
		same(t, l.answer(), "bind a")
		same(t, r.all()[4:], "groups")
		same(t, append(w.reconnect().query["subscribe"], s.Pos()), "")
	})
}

func TestSubscriptionsShareAGroup(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		var first, second, late recorder
		w.line().hello("")
		a, b := w.Subscribe("g", first.options(gpos(1))), w.Subscribe("g", second.options(gpos(1)))
		l := w.line() // it has reconnected at once
		same(t, l.query["subscribe"], "g@"+gpos(1))
		l.hello(`,"subscribed":[1]`)
		l.say(groupMessage("g", 2))
		c := w.Subscribe("g", late.options(gpos(1)))
		a.Close()
		w.Unbind("g")
		same(t, l.answer())
		l.say(groupMessage("g", 3))
		same(t, slices.Concat(first.all(), second.all(), late.all()), "2", "2", "3", "groups", "3")
		same(t, []string{a.Pos(), b.Pos(), c.Pos()}, gpos(2), gpos(3), gpos(3))
		b.Close()
		c.Close()
		same(t, l.answer(), "unbind g")
	})
}

func TestGroupPositionWaitsForHandlers(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		finish := make(chan error)
		s := w.Subscribe("g", SubscriptionOptions{Pos: gpos(1), OnMessage: func(context.Context, Message) error { return <-finish }})
		w.line().hello("") // this request was under way without the group
		l := w.line()
		l.hello(`,"subscribed":[1]`)
		l.say(groupMessage("g", 2), groupMessage("g", 3))
		same(t, append(w.reconnect().query["subscribe"], s.Pos()), "g@"+gpos(3), gpos(1))
		finish <- nil
		finish <- errors.New("failed")
		synctest.Wait()
		<-w.ended
		w.run()
		same(t, append(w.line().query["subscribe"], s.Pos()), "g@"+gpos(2), gpos(2))
	})
}

func TestRequestStaysWithinItsLimits(t *testing.T) {
	for _, tc := range []struct {
		prefix, pos string
		want        int
	}{{"g", gpos(1), requestGroupsMax}, {strings.Repeat("é", 100), gpos(1), requestGroupsMax}, {strings.Repeat("g", 255), gpos(1), 0}, {"\n", gpos(1), 0}, {"\xff", gpos(1), 0}, {"g", "junk", 0}} {
		c := New("", Options{})
		for i := range requestGroupsMax + 1 {
			c.Subscribe(tc.prefix+strconv.Itoa(i), SubscriptionOptions{Pos: tc.pos})
		}
		query, _ := c.groupParameters()
		if values := query["subscribe"]; len(values) != tc.want {
			t.Errorf("%q at %s: the request resumes %d groups, want %d", tc.prefix, tc.pos, len(values), tc.want)
		}
	}
}

func TestOnlyARoomWithItsOwnGapWaivesTheNodesGap(t *testing.T) {
	f := func(stored, want string) {
		inWorld(t, Options{Pos: "e-0-5"}, func(w *world) {
			w.line().hello("")
			w.Subscribe("room", SubscriptionOptions{Pos: "0123456789abcdef" + stored})
			first := w.line()
			first.hello(`,"subscribed":[1]`)
			first.close(0, "")
			second, _ := w.next()
			if first.query.Get("joining") != want || second.query.Has("joining") {
				t.Errorf("%q: the queries are %v and %v", stored, first.query, second.query)
			}
		})
	}
	f("~e-0-1-1", "1")
	f("~e-0-5", "")
	f("", "")
}

func TestRemovedSubscriptionContinuesOnlyAfterAGap(t *testing.T) {
	f := func(remove func(*world)) {
		t.Helper()
		inWorld(t, Options{}, func(w *world) {
			var r recorder
			w.line().hello("")
			s := w.Subscribe("room", r.options(""))
			w.line().answer()
			remove(w)
			l := w.reconnect()
			l.hello("")
			same(t, append(l.answer(), l.query["subscribe"]...))
			l.say(`{"group":"room","data":1}`, groupMessage("room", 2))
			same(t, r.all(), "removed", "groups", "1", "2")
			if s.Pos() != gpos(2) {
				t.Errorf("the position is %q, want %q", s.Pos(), gpos(2))
			}
		})
	}
	f(func(w *world) { w.line().say(`{"type":"gap","reason":"removed","group":"room"}`) })
	f(func(w *world) { // while the client is offline
		l := w.reconnect()
		l.hello("")
		l.say(`{"type":"error","ref":1,"code":"group","reason":"removed"}`)
	})
}

func TestClosingARefusedSubscriptionUnsubscribes(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		l := w.line()
		l.hello("")
		s := w.Subscribe("staff", SubscriptionOptions{})
		same(t, l.answer("staff"), "bind staff")
		s.Close()
		same(t, l.answer(), "unbind staff")
	})
}

func TestSecondSubscriptionGetsTheLastValue(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		l := w.line()
		l.hello("")
		var first, second []string
		into := func(list *[]string) SubscriptionOptions {
			return SubscriptionOptions{OnMessage: func(_ context.Context, m Message) error {
				*list = append(*list, string(m.Data))
				return nil
			}}
		}
		w.Subscribe("g", into(&first))
		l.answer()
		l.say(`{"group":"g","retained":true,"data":1}`)
		w.Subscribe("g", into(&second))
		same(t, l.commands(), `{"type":"bind","ref":2,"group":"g","resume":true,"last":true}`)
		l.say(`{"group":"g","retained":true,"data":1}`, `{"group":"g","data":2}`)
		same(t, first, "1", "2")
		same(t, second, "1", "2")
		w.saw("open", "1", "2")
	})
}
