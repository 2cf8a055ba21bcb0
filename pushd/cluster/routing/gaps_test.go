package routing

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

func TestMarkersAfterAStallBecomeOneGap(t *testing.T) {
	user := partition.NameOf(false, []byte("ann"))
	f := func(what string, stall time.Duration, markers int, then func(*simNode), want int) {
		t.Helper()
		w := newWorld(t, 1, 4)
		gateway := w.nodes[0]
		gateway.connect(user)
		w.run(silence)
		gateway.stalled = true
		w.run(stall)
		gateway.resume()
		for i := range markers {
			sender := w.nodes[1+i%3]
			sender.do(func() { sender.losses.markLost(sender.byName[gateway.name], []Message{{To: user}}) })
			w.run(100 * time.Millisecond)
		}
		then(gateway)
		if gateway.gaps != want {
			t.Errorf("%s: got %d gaps, want %d", what, gateway.gaps, want)
		}
	}
	const stall = 2 * time.Second
	f("a steady node", 0, 1, func(*simNode) {}, 1)
	f("after a stall", stall, 6, func(n *simNode) { n.w.run(time.Minute) }, 1)
	f("before a handover", stall, 6, func(n *simNode) { n.do(func() { n.SetOwning(false) }) }, 1)
	f("before a client resumes elsewhere", stall, 6, func(n *simNode) {
		other := n.w.nodes[1]
		other.do(func() {
			other.Subscribe(user)
			other.Recall(&Recall{Name: user, Epoch: n.self.Epoch, Cut: func() {}, Done: func([][]byte, bool) {}})
		})
		n.w.run(100 * time.Millisecond)
	}, 1)
}
