package handshake_test

import (
	"io"
	"regexp"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

func TestClosedListMarksRefusals(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "conns.max", "16")
	latest := func(n int) pushdapi.ClosedRow {
		t.Helper()
		r.Eventually("the connection is listed", func() bool { return len(r.Node.Meters.Closed.List(push.CloseNone, 0)) == n })
		return r.Node.Meters.Closed.List(push.CloseNone, 1)[0]
	}
	r.WS("user=ann").Conn.Close()
	if row := latest(1); row.Refused || row.User != "ann" {
		t.Errorf("a session: %+v", row)
	}

	r.Node.Counts.Open.Add(16)
	c := r.Raw()
	c.Send(sessiontest.Request(push.ProtoStream, "user=bob"))
	c.Response(503)
	c.Reset()
	if row := latest(2); !row.Refused || row.User != "" || row.ClaimedUser != "bob" {
		t.Errorf("a refused request: %+v", row)
	}
	r.Node.Counts.Open.Add(-16)
}

// A proxy turns a connection that is cut off into an error status.
func TestFullNodeAnswersEveryClient(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "conns.max", "16", "handshake.timeout", "2m", "close.wait", "1m")
	r.Node.Counts.Open.Add(5000) // as after conns.max was lowered
	defer r.Node.Counts.Open.Add(-5000)
	var clients []*sessiontest.Raw
	for range handshake.RefusedMax + 50 {
		clients = append(clients, r.Raw())
	}
	r.Eventually("the first are accepted", func() bool { return r.Table.Live() == handshake.RefusedMax })
	for _, c := range clients {
		c.Send(sessiontest.Request(push.ProtoSSE, "user=u"))
		events, err := io.ReadAll(c.Response(200).Body)
		if err != nil || !regexp.MustCompile(`^retry: \d{4,5}\n\nevent: refused\n.*"max_conns"`).Match(events) {
			t.Fatalf("an EventSource gets %q, %v", events, err)
		}
		c.Close()
	}
	r.Eventually("all have left", func() bool { return r.Node.Counts.Surplus.Load() == 0 })
}
