//go:build integration

package pusher_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/localuser"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// native connects a client of the native protocol.
func (r *rig) native(query string) *client {
	r.t.Helper()
	c, _ := dial(r.t, ws.Dialer{}, "ws://"+r.Client()+"/connect?"+query)
	c.readUntil(`"hello"`)
	return c
}

// readUntil returns the native frames up to the first one that contains a text.
func (c *client) readUntil(text string) (frames string) {
	c.t.Helper()
	for !strings.Contains(frames, text) {
		frame, err := readFrame(c.in)
		if err != nil {
			c.t.Fatalf("no %s in %s: %v", text, frames, err)
		}
		frames += string(frame.Payload)
	}
	return frames
}

func TestAnonymousClientCannotConnectAsAPusherUser(t *testing.T) {
	r := start(t, shop, nil)
	for _, query := range []string{"user=shop:7", "user=eve&user=shop:7", "user=shop%3A7&resume=1"} {
		response, err := http.Get("http://" + r.Client() + "/connect?" + query)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusForbidden {
			t.Errorf("%s: %s", query, response.Status)
		}
	}
}

func TestAnonymousCommandsCannotUseProtectedNames(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["groups.history"] = "shop:*" })
	f := func(command fields, want string) {
		t.Helper()
		c := r.native("user=eve&group=shop:news&group=chat:private-a")
		command["ref"] = 1
		c.send(command)
		if got := c.readUntil(`"ref":1`); !strings.Contains(got, want) {
			t.Errorf("%v: got %s, want %s", command, got, want)
		}
	}
	const refused, ok = "--auth jwt", `"ok"`
	f(fields{"type": "login", "user": "shop:7"}, refused)
	f(fields{"type": "bind", "group": "shop:private-a"}, refused)
	f(fields{"type": "bind", "group": "shop:private-encrypted-a", "resume": true}, refused)
	f(fields{"type": "bind", "group": "shop:private-cache-a", "last": true}, refused)
	f(fields{"type": "bind", "group": "shop:presence-a", "members": true}, refused)
	f(fields{"type": "bind", "group": "shop:orders:17"}, refused)
	f(fields{"type": "publish", "group": "shop:private-a", "data": 1}, refused)
	f(fields{"type": "publish", "group": "shop:news", "data": 1}, refused)
	f(fields{"type": "history", "group": "shop:private-a"}, "not in group")
	f(fields{"type": "up", "user": "shop:7", "data": 1}, `"error"`)
	f(fields{"type": "bind", "group": "shop:offers"}, ok)
	f(fields{"type": "login", "user": "shop"}, ok)
	f(fields{"type": "login", "user": "chat:7"}, ok)
	f(fields{"type": "publish", "group": "chat:private-a", "data": 1}, ok)
}

func TestAnonymousClientReceivesOnlyPublicChannels(t *testing.T) {
	const channel = "private-cache-a"
	r := start(t, shop, nil)
	member := r.connect().join("a")
	r.trigger(channel, "e", "hidden last value")
	var clients []*client
	connect := func(query string) { clients = append(clients, r.native("group=shop:a&"+query)) }
	connect("user=a&group=shop:" + channel)
	connect("user=b&subscribe=shop:" + channel)
	connect("user=c&resume=1&subscribe=shop:" + channel)
	connect("user=added")
	if _, err := r.API.AddMember(t.Context(), "shop:"+channel, "added"); err != nil {
		t.Fatal(err)
	}
	connect("user=added")
	r.trigger(channel, "e", "hidden event")
	r.trigger("a", "e", "public")
	member.expect("e a public")
	for i, c := range clients {
		if got := c.readUntil(`"public"`); strings.Contains(got, "hidden") {
			t.Errorf("client %d got %s", i, got)
		}
	}
}

func TestProxyWithoutAuthenticationIsRefused(t *testing.T) {
	r := start(t, shop, nil)
	warns := func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == "proxied_without_auth" })
	}
	r.native("user=eve")
	if warns(r.Stats()) {
		t.Error("a direct client causes the warning")
	}
	for _, header := range localuser.ProxyHeaders() {
		dialHTTP(t, r.Client(), 0).exchange("GET /connect?user=eve&poll=1 HTTP/1.1\r\nHost: a\r\n"+strings.ToLower(header)+": 203.0.113.9\r\n\r\n", `403 {"code":"proxied"*`)
	}
	r.Eventually("the node warns", warns)
}

func TestShortSecretWorksAndWarnsUntilItIsRotated(t *testing.T) {
	r := start(t, strings.Replace(shop, secret, "app-secret", 1), nil)
	warns := func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == pushdapi.ProblemWeakSecret })
	}
	r.connect()
	r.Eventually("the node warns, and is ready", func(s *pushdapi.Stats) bool { return warns(s) && s.Ready() })
	r.write(shop)
	r.Eventually("the warning ends", func(s *pushdapi.Stats) bool { return !warns(s) })
}
