package position_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// waitingPeers finish a recall when the test says so.
type waitingPeers struct {
	confirmedPeers
	finish chan func()
}

func (p waitingPeers) Recall(q replay.Request, done func(*replay.Request, *replay.Snapshot)) bool {
	p.finish <- func() { done(&q, nil) }
	return true
}

// The rig has no broker, so every retry reaches the loop, as it does when another node had the first attempt.
func TestRetryOfARecalledMessage(t *testing.T) {
	for window, want := range map[time.Duration][]string{time.Hour: {"4", "5"}, 0: {"2", "3", "4", "5"}} {
		t.Run(window.String(), func(t *testing.T) {
			peers := waitingPeers{finish: make(chan func(), 1)}
			r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
				s.Fleet.Others, s.Fleet.DedupWindow = peers, func() time.Duration { return window }
			})
			moved := r.WS("user=ann&resume=1&last=other-1")
			finish := <-peers.finish
			r.Send("ann", `1,"user":"ann","id":"a"`, slab.Meta{})
			r.Send("ann", `2,"user":"ann","id":"a"`, slab.Meta{})
			finish()
			moved.ExpectType("gap")
			moved.ExpectData("1")

			other := r.WS("user=ann")
			r.Send("ann", `3,"user":"ann","id":"a"`, slab.Meta{})
			r.Send("ann", `4,"user":"ann","id":"b"`, slab.Meta{})
			r.Send("ann", `5`, slab.Meta{})
			for _, data := range want {
				moved.ExpectData(data)
			}
			other.ExpectData("3")
		})
	}
}
