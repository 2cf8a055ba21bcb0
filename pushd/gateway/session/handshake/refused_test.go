package handshake_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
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

	r.Node.Counts.Open.Add(handshake.RefusedMax + 1)
	r.Raw()
	if row := latest(3); !row.Refused || row.Reason != "max_conns" || row.Conn != "" || row.Peer == "" {
		t.Errorf("a socket that was closed at once: %+v", row)
	}
	r.Node.Counts.Open.Add(-16 - handshake.RefusedMax - 1)
}
