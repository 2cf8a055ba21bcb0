package heartbeat_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestAnsweredPingReleasesOldMessagesOfASoleClient(t *testing.T) {
	f := func(name, ttl string, prepare func(*sessiontest.Rig), wantKept bool) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := sessiontest.New(t, "replay.ttl", ttl)
			c := r.WS("user=u&resume=1")
			prepare(r)
			r.Send("u", "1", slab.Meta{})
			c.ExpectData("1")
			sent := r.Node.Clock.Now()
			r.Eventually("the message has aged", func() bool { return r.Loop.Now() > sent+2e6 })
			r.Do(func() {
				r.Conns.NowMS += 5000
				r.Heartbeat.SendPing(1, r.Conns.Conn(1))
				r.Heartbeat.Answered(1)
				if kept := r.Node.Router.Counts().LogBytes > 0; kept != wantKept {
					t.Errorf("the message is kept: %v", kept)
				}
			})
		})
	}
	f("old", "1ms", func(*sessiontest.Rig) {}, false)
	f("recent", "1h", func(*sessiontest.Rig) {}, true)
	f("second device", "1ms", func(r *sessiontest.Rig) { r.WS("user=u&resume=1") }, true)
	f("absent device", "1ms", func(r *sessiontest.Rig) {
		r.WS("user=u&resume=1").Conn.Close()
		r.Eventually("the device has left", func() bool { return r.Conns.Live() == 1 })
	}, true)
}
