//go:build integration

package pusher_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

const errorBefore4009 = `pusher:error  {"message":*,"code":4009}`

// startPair runs two linked nodes with the same settings.
func startPair(t *testing.T, settings string, knobs map[string]string) (a, b *rig) {
	keepers := testkeeper.Start(t, 1, nil)
	var pair [2]*rig
	for i := range pair {
		pair[i] = start(t, settings, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = fmt.Sprint("gw-", i), keepers.Addresses(), "127.0.0.1:0"
			maps.Copy(c.Knobs, knobs)
		})
	}
	for _, r := range pair {
		r.Eventually("the nodes are linked", func(s *pushdapi.Stats) bool { return len(s.Links) == 1 && !s.Links[0].Silent })
	}
	return pair[0], pair[1]
}

// skipTo reads frames up to the first that matches.
func (c *client) skipTo(pattern string) {
	c.t.Helper()
	for got := c.next(); !matches(pattern, got); got = c.next() {
		if strings.HasPrefix(got, "close") {
			c.t.Fatalf("got %s, want %s", got, pattern)
		}
	}
}

// askPresence subscribes to presence-room.
func (c *client) askPresence(user, name string) *client {
	data := fmt.Sprintf(`{"user_id":%q,"user_info":%q}`, user, name)
	c.subscribe(fields{"channel": "presence-room", "channel_data": data, "auth": auth(c.id, "presence-room", data)})
	return c
}

func (r *rig) awaitQuery(path, want string) {
	r.t.Helper()
	var got string
	eventually(r.t, path+" is "+want, func() bool {
		got = r.call("GET", path, "", "")
		return got == "200 "+want
	}, func() string { return got })
}

func TestNodeForPusherOnly(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Auth, c.API.OnClientPort = nodeconfig.AuthPusher, true })
	c, _ := dial(t, ws.Dialer{}, "ws://"+r.Client()+"/app/k")
	c.greeted().join("news")
	backEnd := dialHTTP(t, r.Client(), 0)
	backEnd.exchange(requestText("POST "+signed("POST", "/events", "", signedNews), "", signedNews), "200 {}")
	c.expect("e news signed")
	backEnd.exchange(requestText("POST /v1/send", "any", nativeNews), "401 *")
	backEnd.exchange(requestText("GET /connect?user=eve", "", ""), "401 *")
}

func TestCountsCoverTheFleet(t *testing.T) {
	t.Parallel()
	a, b := startPair(t, shop+"subscription_count = true\n", nil)
	count := func(n int) string {
		return fmt.Sprintf(`pusher_internal:subscription_count news {"subscription_count":%d}`, n)
	}
	first, second := a.connect(), b.connect()
	first.subscribe(fields{"channel": "news"})
	second.subscribe(fields{"channel": "news"})
	native := a.native("user=eve&group=shop:news")
	first.skipTo(count(3))
	second.skipTo(count(3))
	a.awaitQuery("/connections", `{"connections":2}`)
	a.awaitQuery("/channels", `{"channels":{"news":{"occupied":true,"subscription_count":3}}}`)
	second.askPresence("7", "Ann")
	a.awaitQuery("/channels/presence-room", `{"occupied":true,"subscription_count":1,"user_count":1}`)
	second.conn.Close()
	first.skipTo(count(2))
	a.trigger("news", "e", "last")
	if frames := native.readUntil("last"); strings.Contains(frames, `"type":"count"`) {
		t.Errorf("a native client got %s", frames)
	}
}

// In a fleet, the confirmations wait for the channels' owners.
func TestBurstOfSubscriptionsInAFleet(t *testing.T) {
	t.Parallel()
	const channels = 600
	a, _ := startPair(t, shop, map[string]string{"conn.groups_max": fmt.Sprint(channels)})
	c := a.connect()
	c.sendAtOnce(func(c *client) {
		for i := range channels {
			c.subscribe(fields{"channel": fmt.Sprintf("cache-%0194d", i)})
		}
	})
	for range channels {
		c.skipTo("pusher_internal:subscription_succeeded *")
	}
}

func TestPresenceMemberWithoutSignIn(t *testing.T) {
	r := start(t, shop, nil)
	c := r.connect().askPresence("7", "Ann")
	c.expect("pusher_internal:subscription_succeeded *")
	r.trigger("#server-to-user-7", "e", "only for those who have signed in")
	eventually(t, "terminate succeeds", func() bool { return r.call("POST", "/users/7/terminate_connections", "", "{}") == "200 {}" })
	c.expect(errorBefore4009, "close 4009")
	c.conn.Close()
	routes := r.UpgradeConfig().Shared.Router
	eventually(t, "the member is forgotten", func() bool { return len(routes.Connections("shop:7")) == 0 })
}

func TestUserInfoIsCurrentAfterAReload(t *testing.T) {
	r := start(t, shop, nil)
	other := r.connect().askPresence("1", "Bo")
	other.expect("pusher_internal:subscription_succeeded *")
	r.connect().askPresence("2", "Guest") // the node has not noticed yet that this page is gone
	other.expect("pusher_internal:member_added *Guest*")
	after := r.connect().askPresence("2", "Ann")
	after.expect(`pusher_internal:subscription_succeeded *"2":"Ann"*`)
	other.expect(`pusher_internal:member_removed presence-room {"user_id":"2"}`, "pusher_internal:member_added *Ann*")
	r.trigger("presence-room", "e", "last")
	after.expect("e presence-room last")
}

func TestAuthTimeoutDoesNotWaitForAHeartbeat(t *testing.T) {
	t.Parallel()
	r := start(t, shop+"auth_timeout = '1s'\n", func(c *testnode.Config) {
		c.Knobs["heartbeat.ws.interval"], c.Knobs["heartbeat.ws.timeout"] = "10m", "1h"
	})
	r.connect().expect(errorBefore4009, "close 4009")
}
