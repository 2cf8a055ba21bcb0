package fleet

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// give records one order on some nodes, as a back end's request to the first of them does.
func give(t *testing.T, o router.Order, nodes ...*modelNode) router.Order {
	t.Helper()
	for _, n := range nodes {
		if err := n.Orders.Give(&o); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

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
		give(t, router.Order{User: "bo", Left: time.Hour}, w.nodes...)
		give(t, router.Order{User: "ada", Group: "staff", In: true}, w.nodes...)
		give(t, router.Order{User: "erased", Group: "staff", In: true}, w.nodes...)

		others[2].retain("half", "sent") // the publisher's node fails before the other nodes have the value
		away.unplugged.Store(true)
		time.Sleep(10 * time.Second)
		for _, n := range others {
			if _, ok := n.Retained.Get("half"); !ok {
				t.Errorf("node %d lacks a value that another node got before the failure", n.id)
			}
			n.Erase("erased")
		}
		delayed := give(t, router.Order{User: "bo", Left: 2 * time.Hour}, others...)
		give(t, router.Order{User: "bo"}, others...)
		give(t, router.Order{User: "ada", Group: "staff"}, others...)
		for i := range 20 {
			give(t, router.Order{User: fmt.Sprint(i), Left: time.Hour}, away)
			away.retain(fmt.Sprint(i), "alone")
		}
		away.unplugged.Store(false)
		time.Sleep(10 * time.Second)
		give(t, delayed, away)

		for _, n := range w.nodes {
			if n.Orders.Barred("bo") || !n.Orders.KeptOut([]string{"ada"}, "staff") || n != away && n.Orders.Groups("erased") != nil {
				t.Errorf("node %d has %+v", n.id, n.Orders.All())
			}
			for i := range 20 {
				if _, ok := n.Retained.Get(fmt.Sprint(i)); !ok || !n.Orders.Barred(fmt.Sprint(i)) {
					t.Errorf("node %d lacks change %d of the node that was cut off", n.id, i)
				}
			}
		}

		away.fleet.SendOrder(give(t, router.Order{User: "cy", Group: "news", In: true}, away), []string{"1"})
		time.Sleep(time.Second)
		if !slices.Contains(others[0].Orders.Groups("cy"), "news") {
			t.Error("an order has not reached the node that missed the request")
		}
	})
}

func FuzzCopy(f *testing.F) {
	f.Add(ringRecord(1, orderRecord(router.Order{User: "ann", Left: time.Hour, Stamp: 1})))
	f.Add([]byte{kindRing, 0, 0})
	f.Fuzz(func(t *testing.T, record []byte) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, ring: 8}
			w.start()
			defer w.close()
			if len(record) > 0 {
				w.nodes[0].fleet.onCopy(record)
			}
		})
	})
}
