package heartbeat_test

import (
	"io"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// An SSE client answers no ping, and its one message fits into the socket.
func TestUnacknowledgedBytesCountAsWaiting(t *testing.T) {
	t.Parallel()
	f := func(name string, end func(*sessiontest.Raw)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := sessiontest.New(t)
			c := r.RawBuffer(2048)
			c.Send(sessiontest.Request(push.ProtoSSE, "user=u"))
			c.Response(200)
			r.WS("user=quick")
			r.Send("quick", "1", slab.Meta{})
			r.Send("u", `"`+sessiontest.Pad(12<<10)+`"`, slab.Meta{})
			r.Eventually("late", func() bool { return r.Table.Backlog(1).LateSeconds >= 1 })
			r.Do(func() {
				if b := r.Table.Backlog(1); b.Conns != 0 || b.Late != 1 || b.UnackedBytes == 0 || b.LateRate == 0 {
					t.Errorf("backlog %+v", b)
				}
				if d, _ := r.Table.Describe(r.Conns.Handle(1)); d.Wait.Seconds < 1 || d.UnackedBytes == 0 || d.SilentSeconds < 1 {
					t.Errorf("connection %+v", d.ConnRow)
				}
				for _, by := range []stats.By{stats.ByWait, stats.ByBytes} {
					top := new(stats.Scanner).Top(stats.Query{By: by}, r.Conns.NowMS64(), []stats.Source{{Cols: r.Conns.Cols, Fill: r.Table.Fill}})
					if top.WithQueue != 1 || len(top.Rows) != 1 || top.Rows[0].User != "u" || top.Rows[0].Wait.Seconds < 1 {
						t.Errorf("top %+v", top)
					}
				}
			})
			end(c)
			r.Eventually("no longer late", func() bool { return !r.Conns.Conn(1).Silent() && r.Table.Backlog(1).Late == 0 })
		})
	}
	f("reads", func(c *sessiontest.Raw) { go io.Copy(io.Discard, c) }) // ends with the connection
	f("closes", (*sessiontest.Raw).Reset)
}
