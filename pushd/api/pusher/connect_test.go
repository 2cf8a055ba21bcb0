//go:build integration

package pusher_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestHandshake(t *testing.T) {
	r := start(t, shop+"origins = ['https://shop.example']", func(c *testnode.Config) { c.Knobs["heartbeat.ws.interval"] = "1s" })
	f := func(path, origin string, want ...string) {
		t.Helper()
		d := ws.Dialer{}
		if origin != "" {
			d.Header = ws.HandshakeHeaderHTTP(http.Header{"Origin": {origin}})
		}
		c, _ := dial(t, d, "ws://"+r.Client()+path)
		c.expect(want...)
	}
	f("/app/k?protocol=5&client=java", "", "pusher:connection_established *")
	f("/behind/proxy/app/k?protocol=7", "https://shop.example", "pusher:connection_established *")
	f("/app/k?protocol=7", "https://other.example", `pusher:error *"code":4009}`, "close 4009")
	f("/app/other?protocol=7", "", `pusher:error *"code":4001}`, "close 4001")
	f("/app/k?protocol=4", "", `pusher:error *"code":4007}`, "close 4007")
	f("/app/k", "", "pusher:connection_established *")

	const swift = "pusher-channels-protocol-7"
	c, handshake := dial(t, ws.Dialer{Protocols: []string{swift}}, "ws://"+r.Client()+"/app/k?protocol=7")
	if c.greeted(); handshake.Protocol != swift {
		t.Errorf("the subprotocol is %q", handshake.Protocol)
	}
	// Java and Swift do not answer pusher:ping.
	if frame, err := readFrame(c.in); err != nil || frame.Header.OpCode != ws.OpPing {
		t.Errorf("the heartbeat is %+v, %v", frame, err)
	}
	c.send(fields{"event": "pusher:ping"})
	c.send(fields{"data": 1})
	c.expect("pusher:pong  {}", "pusher:error *not an event*")
}

func TestAFullNodeMakesClientsBackOff(t *testing.T) {
	for _, knob := range []string{"conns.max", "app.shop.conns_max"} {
		r := start(t, shop, func(c *testnode.Config) { c.Knobs[knob] = "1" })
		r.connect()
		c, _ := dial(t, ws.Dialer{}, "ws://"+r.Client()+"/app/k?protocol=7")
		c.expect(`pusher:error *"code":4100}`, "close 4100")
	}
}

func TestSignaturesAreForOneSocketAndOneChannel(t *testing.T) {
	r := start(t, shop, nil)
	ann, eve := r.connect().signIn("ann").join("private-a").join("#server-to-user-ann"), r.connect().join("public")
	refused := func(data fields) {
		t.Helper()
		eve.subscribe(data)
		eve.expect(`pusher:subscription_error `+data["channel"].(string)+` *"status":401*`, `pusher:error *"code":4009}`)
	}
	refused(fields{"channel": "private-a"})
	refused(fields{"channel": "private-a", "auth": auth(ann.id, "private-a")})
	refused(fields{"channel": "private-a", "auth": auth(eve.id, "private-b")})
	refused(fields{"channel": "private-a", "auth": "other" + auth(eve.id, "private-a")[1:]})
	refused(fields{"channel": "#server-to-user-ann"})
	eve.send(fields{"event": "pusher:signin", "data": fields{"auth": auth(ann.id, ":user:", `{"id":"ann"}`), "user_data": `{"id":"ann"}`}})
	eve.expect(`pusher:error *"code":4009}`)
	eve.signIn("eve").signIn("eve")
	refused(fields{"channel": "#server-to-user-ann", "auth": auth(eve.id, "#server-to-user-ann")})
	eve.sendSignIn(`{"id":"ann"}`)
	eve.expect(`pusher:error *another user*`)
	eve.subscribe(fields{"channel": "chat:a"})
	eve.expect(`pusher:subscription_error chat:a *"status":400*`, `pusher:error *channel name*`)

	r.trigger("private-a", "secret", "1")
	r.trigger("#server-to-user-ann", "secret", "2")
	r.trigger("public", "end", "")
	ann.expect("secret private-a 1", "secret #server-to-user-ann 2")
	eve.expect("end public ")
}

func TestAuthTimeoutClosesOnlyConnectionsWithoutASignature(t *testing.T) {
	r := start(t, shop+"auth_timeout = '1s'", func(c *testnode.Config) { c.Knobs["heartbeat.ws.interval"] = "1s" })
	inTime := func(send func(*client)) (c *client) { // a busy machine may need several tries
		eventually(t, "a signature is in time", func() bool {
			c = r.connect()
			send(c)
			return strings.Contains(c.next(), "succe")
		})
		return c
	}
	subscriber := inTime(func(c *client) { c.subscribe(fields{"channel": "private-a", "auth": auth(c.id, "private-a")}) })
	user := inTime(func(c *client) { c.sendSignIn(`{"id":"ann"}`) })
	inTime(func(c *client) { c.subscribe(fields{"channel": "public"}) }).expect(errorBefore4009, "close 4009")
	for _, c := range []*client{subscriber, user} {
		c.send(fields{"event": "pusher:ping"})
		c.expect("pusher:pong  {}")
	}
}

func TestSecretsRotateWithoutARestart(t *testing.T) {
	r := start(t, strings.Replace(shop, secret, "the-old-secret-of-20", 1), nil)
	c := r.connect()
	status := func(want string) func() bool {
		return func() bool { return strings.HasPrefix(r.call("GET", "/channels", "", ""), want) }
	}
	eventually(t, "the new secret is refused", status("401"))
	r.write(strings.Replace(shop, secret, "the-old-secret-of-20', '"+secret, 1))
	eventually(t, "the new secret is accepted", status("200"))
	c.join("private-a")
}

func TestSignInsAreCounted(t *testing.T) {
	r := start(t, shop, nil)
	r.connect().signIn("eve").sendSignIn(`{"id":"ann"}`)
	r.Eventually("one of two commands is refused", func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Outcomes, func(o pushdapi.Outcome) bool {
			return o.Request == pushdapi.RequestCommand && o.Total == 2 && o.RefusedTotal == 1
		})
	})
}
