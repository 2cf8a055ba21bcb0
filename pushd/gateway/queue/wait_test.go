package queue

import (
	"math"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// A client reads everything for a while, and then 8 messages a second. WAIT must be the age of the messages that it
// gets, whether the full queue drops old or new messages.
func TestWaitIsTheAgeOfTheMessagesThatASlowReaderGets(t *testing.T) {
	f := func(policy push.Policy, fastSeconds, offered int) {
		t.Helper()
		const slot, read = 1, 8
		b := newT(t, "queue.messages_max", "500")
		b.policy(0, policy)
		b.cols.Used.Store(slot + 1)
		b.cols.SetIdent(slot, stats.Ident(1, push.ProtoWS, 1))
		var q Q
		defer b.set.Discard(&q, slot, push.DropClosed)
		src := stats.Source{Cols: b.cols, Oldest: func(uint32) (uint32, bool) { return b.set.Oldest(&q) }}
		for second := 1; second <= fastSeconds+200; second++ {
			now := uint64(second) * 1000
			for range offered {
				b.set.Offer(&q, slot, b.message(10, slab.Meta{}), 0, uint32(now))
			}
			out := q.Count
			if second > fastSeconds {
				out = read
			}
			var ageSum float64
			for range out {
				ageSum += float64(uint32(now)-b.set.Head(&q).At) / 1000
				b.set.Pop(&q)
			}
			b.set.Account(&q, slot, out, 10*out, ageSum, now)
			if second < fastSeconds+10 {
				continue
			}
			top := new(stats.Scanner).Top(stats.Query{By: stats.ByWait, Window: 10}, now, []stats.Source{src})
			got, want := top.Rows[0].Wait, ageSum/read
			if got.State != "known" || math.Abs(got.Seconds-want) > 0.25*want {
				t.Fatalf("%v, %d/s, second %d: the wait is %+v, but the client's messages are %.1f s old", policy, offered, second, got, want)
			}
		}
	}
	for _, policy := range []push.Policy{push.PolicyDropOldest, push.PolicyDropNewest} {
		f(policy, 0, 20)
		f(policy, 200, 20)
		f(policy, 200, 80)
	}
}
