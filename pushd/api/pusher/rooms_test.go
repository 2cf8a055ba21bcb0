//go:build integration

package pusher_test

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

const listed = "pusher_internal:subscription_succeeded presence-a "

// enter subscribes to presence-a.
func (c *client) enter(channelData string) *client {
	c.subscribe(fields{"channel": "presence-a", "auth": auth(c.id, "presence-a", channelData), "channel_data": channelData})
	return c
}

func TestPresence(t *testing.T) {
	r := start(t, shop, nil)
	first := r.connect().enter(`{"user_id":7}`)
	first.expect(listed + `{"presence":{"count":1,"hash":{"7":null},"ids":["7"]}}`)

	// Without channel_data, the signed-in user counts.
	ann := r.connect()
	bare := fields{"channel": "presence-a", "auth": auth(ann.id, "presence-a")}
	ann.subscribe(bare)
	ann.expect("pusher:subscription_error presence-a *channel_data*", "pusher:error *")
	ann.signIn("ann").subscribe(bare)
	const both = listed + `{"presence":{"count":2,"hash":{"7":null,"ann":{"n":1}},"ids":["7","ann"]}}`
	ann.expect(both)
	first.expect(`pusher_internal:member_added presence-a {"user_id":"ann","user_info":{"n":1}}`)

	// A second tab is no new member, and the connection's own user is not the member.
	tab := r.connect().signIn("bob").enter(`{ "user_id": "7" }`)
	tab.expect(both)

	eve := r.connect()
	eve.subscribe(fields{"channel": "presence-a", "auth": auth(eve.id, "presence-a", `{"user_id":"eve"}`), "channel_data": `{"user_id":"ann"}`})
	eve.enter(`{"user_id":"eve","user_info":"` + strings.Repeat("x", 1024) + `"}`).enter(`{"user_id":{}}`)
	for _, why := range []string{"signature", "user_info", "user_id"} {
		eve.expect("pusher:subscription_error presence-a *"+why+"*", "pusher:error *")
	}

	// Nobody has had their own member_added.
	r.trigger("presence-a", "end", "")
	for _, c := range []*client{first, ann, tab} {
		c.expect("end presence-a ")
	}
}

func TestACrowdedPresenceChannelSaysSo(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["presence.users_max"] = "1" })
	r.connect().enter(`{"user_id":"ann"}`).expect(listed + "*")
	r.connect().enter(`{"user_id":"bob"}`).expect("pusher:subscription_error presence-a *presence.users_max*")
}

func TestClientEvents(t *testing.T) {
	event := func(name, channel string) fields {
		return fields{"event": name, "channel": channel, "data": fields{"n": 1}}
	}
	off := start(t, shop, nil).connect().join("private-a")
	off.send(event("client-a", "private-a"))
	off.expect("pusher:error *client_events*")

	r := start(t, shop+"client_events = true", nil)
	connect := func() *client {
		c := r.connect().join("public").join("private-encrypted-a").join("private-cache-a")
		c.expect("pusher:cache_miss private-cache-a {}")
		return c
	}
	sender, receiver := connect(), connect().join("private-a")
	for _, refused := range []fields{event("client-a", "public"), event("client-a", "private-encrypted-a"), event("client-a", "private-a"), event("paid", "private-cache-a")} {
		sender.send(refused)
		sender.expect("pusher:error *")
	}
	sender.send(event("client-a", "private-cache-a"))
	receiver.expect(`client-a private-cache-a {"n":1}`)
	connect() // a client event is not cached
	r.trigger("public", "end", "")
	sender.expect("end public ")
	if got := r.call("GET", "/channels/private-cache-a", "&info=cache", ""); got != `200 {"cache":null,"occupied":true}` {
		t.Error(got)
	}
}

func TestAClientThatLostAJoinGetsTheListAgain(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["queue.messages_max"] = "16" })
	slow := r.connect().join("a").enter(`{"user_id":"slow"}`)
	slow.expect(listed + "*")
	large := strings.Repeat("x", 60_000)
	overflow := func(drops uint64) (total uint64) {
		r.Eventually("the queue overflows", func(s *pushdapi.Stats) bool {
			for range 20 {
				r.trigger("a", "large", large)
			}
			total = s.Apps[0].Dropped
			return total > drops
		})
		return total
	}
	drops := overflow(0)
	r.connect().enter(`{"user_id":"bob"}`).expect(listed + "*")
	overflow(drops + 100)
	got := slow.next()
	for strings.HasPrefix(got, "large") || strings.HasPrefix(got, "pushfleet:gap") {
		got = slow.next()
	}
	// A kernel that has enlarged its buffer may have taken the join after all.
	if t.Log(got); !matches(listed+`*"ids":["bob","slow"]*`, got) && !matches("*member_added*bob*", got) {
		t.Error("bob is missing")
	}
}

func TestAStreamedAnswerArrivesOnlyWhenItIsFinished(t *testing.T) {
	r := start(t, shop, nil)
	send := func(text string, done bool) {
		if _, err := r.API.Send(t.Context(), pushdapi.Send{Group: "shop:chat", ID: "a1", Event: "reply", Append: true, Done: done, Data: []byte(text)}); err != nil {
			t.Fatal(err)
		}
	}
	early := r.connect().join("chat")
	send(`"first "`, false)
	late := r.connect().join("chat")
	send(`"second"`, true)
	early.expect("reply chat *first second*")
	late.expect("reply chat *first second*")
}
