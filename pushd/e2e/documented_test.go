//go:build e2e

package e2e

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// TestDocumentedClient runs the client of docs/protocol/clients.md: one whose token ends comes
// back with a new one, and one that a full node keeps out backs off.
func TestDocumentedClient(t *testing.T) {
	t.Parallel()
	node := tool(t, "node")
	modules(t)
	k := makeKeys(t)
	flags := append(k.flags, "--auth", "jwt", "--auth-jwt-leeway", "0s", "--knob", "heartbeat.ws.interval=1s", "--knob", "heartbeat.sse.interval=1s")
	n := startPushd(t, flags...)
	full := startPushd(t, append(flags, "--knob", "conns.max=1")...)
	line(t, curl(t, "-H", "Authorization: Bearer "+sign(t, jwt.SigningMethodHS256, k.hs256, "first", time.Hour), "http://"+full.client[0]+"/connect"), `{"type":"hello"`)
	run := func(p *process, life time.Duration) *driver {
		return drive(t, nil, node, "documented.mjs", `let last = "", tries = 0;`, "connect()", p.client[0],
			sign(t, jwt.SigningMethodHS256, k.hs256, "ann", life), sign(t, jwt.SigningMethodHS256, k.hs256, "ann", time.Hour))
	}
	d := run(n, 2*time.Second)
	d.next("page", "token")
	online(t, n.API, "ann")
	pushAway(t, n.API, "ann", 1, 1) // the connection whose token has ended may still be there
	if d.number("page") != 1 {
		t.Error("the wrong message")
	}
	d = run(full, time.Hour)
	for want := 1000; want <= 64_000; want *= 2 {
		if e := d.next("page", "wait"); e.Code != want {
			t.Errorf("waits %d ms for a full node, want %d", e.Code, want)
		}
	}
}
