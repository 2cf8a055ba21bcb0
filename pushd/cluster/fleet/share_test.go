package fleet

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

func (n *modelNode) retain(group, text string) {
	n.Retained.Set(retained.Value{Group: group, Tail: []byte(text), Stamp: time.Now().UnixMicro(), Expires: time.Now().Add(time.Hour)})
}

// With six nodes, not every node sends every copy when a link returns.
func TestSharedStateConverges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, rand: rand.New(rand.NewPCG(1, 1)), ring: 8}
		for range 6 {
			w.start()
		}
		defer w.close()
		away, others := w.nodes[0], w.nodes[1:]
		others[2].retain("half", "sent") // the publisher's node fails before the other nodes have the value
		away.unplugged.Store(true)
		time.Sleep(10 * time.Second)
		for _, n := range others {
			if _, ok := n.Retained.Get("half"); !ok {
				t.Errorf("node %d lacks a value that another node got before the failure", n.id)
			}
		}
		for i := range 20 {
			away.retain(fmt.Sprint(i), "alone")
		}
		away.unplugged.Store(false)
		time.Sleep(10 * time.Second)

		for _, n := range w.nodes {
			for i := range 20 {
				if _, ok := n.Retained.Get(fmt.Sprint(i)); !ok {
					t.Errorf("node %d lacks change %d of the node that was cut off", n.id, i)
				}
			}
		}
	})
}

// watcher records whether its node has missed the others.
type watcher struct{ cutOff atomic.Bool }

func (w *watcher) Observe(responding, silent []string) { w.cutOff.Store(len(silent) > len(responding)) }
func (*watcher) Heard(string)                          {}

// A call must not return before a node has the revocation, or knows that it may have missed one.
func TestOrderReachesANodeOrOutlastsItsDoubt(t *testing.T) {
	for delay := time.Duration(0); delay < time.Second; delay += 130 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, rand: rand.New(rand.NewPCG(1, 1)), ring: 8}
			for range 4 {
				w.start()
			}
			defer w.close()
			caller, other, seen := w.nodes[0], w.nodes[1], &watcher{}
			other.fleet.SetWatcher(seen)
			order := func(user string) {
				e := revocation.Ban(user)
				if err := caller.Revocations.Give(&e, time.Hour); err != nil {
					t.Fatal(err)
				}
				caller.fleet.SendOrders([]revocation.Entry{e}, []string{"1"})
			}
			time.Sleep(10*time.Second + delay)
			if order("ann"); other.Revocations.BarredFor("ann") == 0 {
				t.Error("an order has not reached the node that missed the request")
			}
			other.unplugged.Store(true)
			if order("bob"); !seen.cutOff.Load() {
				t.Error("the call has returned before the node has noticed that it is cut off")
			}
		})
	}
}

func FuzzCopy(f *testing.F) {
	f.Add([]byte(`{"user":"ann","effect":3,"stamp":1}`))
	f.Add(ringRecord(1, new(retained.Value{Group: "g", Tail: []byte("1")}).Append(handover.Enc{kindRetained})))
	f.Add([]byte{kindRing, 0, 0})
	f.Fuzz(func(t *testing.T, record []byte) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, ring: 8}
			w.start()
			defer w.close()
			if len(record) > 0 {
				w.nodes[0].fleet.onCopy(record)
				w.nodes[0].fleet.onOrder(record)
			}
		})
	})
}
