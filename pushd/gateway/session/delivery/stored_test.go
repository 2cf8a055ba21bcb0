package delivery_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Each step visits all waiting fan-outs, so a step for each message makes a burst very expensive.
func TestBurstOfStoredMessagesSharesSteps(t *testing.T) {
	const burst = 40
	f := func(wantSteps int, groups ...string) {
		t.Helper()
		inbox := sessiontest.FollowsStore{}
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = inbox })
		r.SetKnob("broadcast.slice", "4")
		for i := range 5 {
			r.WS(fmt.Sprint("group=large&user=other", i))
		}
		c := r.WS("user=u&group=small&group=large")
		steps := 0
		r.Do(func() {
			for i := range burst {
				seq := inbox.Last() + 1 + uint64(i)
				group, _ := r.Node.Router.GroupLookup([]byte(groups[i%len(groups)]))
				msg, _ := r.Node.Messages.NewStored(fmt.Appendf(nil, `"data":%d}`, i), r.Conns.Loop.Now(), 0, slab.Origin{Seq: seq})
				r.Parts.Delivery.Item(new(reactor.StoredGroup(group, msg, seq)))
			}
			for ; r.Parts.Delivery.Active(); steps++ {
				r.Parts.Delivery.Step()
			}
		})
		if steps != wantSteps {
			t.Errorf("%v: got %d steps, want %d", groups, steps, wantSteps)
		}
		for i := range burst {
			c.ExpectData(fmt.Sprint(i))
		}
	}
	f(burst/4, "small")
	f(burst/2+1, "large", "small") // a step ends in the middle of each large group, which the small one must not overtake
}
