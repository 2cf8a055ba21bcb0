package handshake_test

import (
	"encoding/json"
	"io"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// A shadow takes the clients of a tee, by whatever transport, and no others.
func TestShadowTakesClientsOfATeeOnly(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Logins.Shadow = true })
	for _, p := range sessiontest.Protos {
		for _, query := range []string{"user=u", "user=u&tee=0"} {
			c := r.Raw()
			c.Send(sessiontest.Request(p, query))
			b, err := io.ReadAll(c.Response(503).Body)
			var body sessiontest.Frame
			if err != nil || json.Unmarshal(b, &body) != nil || body.Str("code") != "shadow" || body.Str("error") == "" {
				t.Errorf("%s %s: %q, %v", p, query, b, err)
			}
			c.Close()
		}
		want := 200
		if p == push.ProtoWS {
			want = 101
		}
		c := r.Raw()
		c.Send(sessiontest.Request(p, "user=u&tee=1"))
		c.Response(want)
		c.Reset()
		c = r.Raw()
		c.Send(sessiontest.Request(p, "user=u", "Push-Tee: 1"))
		c.Response(want)
		c.Reset()
	}
	r.Eventually("all gone", func() bool { return r.Table.Live() == 0 })
	if n := r.Node.Meters.Closed.Totals()[push.CloseShadow]; n != 8 {
		t.Errorf("%d closed for not being of a tee, want 8", n)
	}
}

// Elsewhere the mark means nothing.
func TestClientsOfATeeAreClientsElsewhere(t *testing.T) {
	r := sessiontest.New(t)
	c := r.Raw()
	c.Send(sessiontest.Request(push.ProtoStream, "user=u&tee=1"))
	c.Response(200)
	c.Reset()
}
