package fleet

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// give records one order on some nodes, as a back end's request to the first of them does.
func give(t *testing.T, o revocation.Entry, nodes ...*modelNode) revocation.Entry {
	t.Helper()
	for _, n := range nodes {
		if err := n.Revocations.Give(&o, time.Hour); err != nil {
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
		give(t, revocation.Ban("bo"), w.nodes...)
		give(t, revocation.Addition("ada", "staff"), w.nodes...)
		give(t, revocation.Addition("erased", "staff"), w.nodes...)

		others[2].retain("half", "sent") // the publisher's node fails before the other nodes have the value
		away.unplugged.Store(true)
		time.Sleep(10 * time.Second)
		for _, n := range others {
			if _, ok := n.Retained.Get("half"); !ok {
				t.Errorf("node %d lacks a value that another node got before the failure", n.id)
			}
			give(t, revocation.Erasure("erased"), n)
		}
		delayed := give(t, revocation.Ban("bo"), others...)
		give(t, revocation.Ban("bo").Lift(), others...)
		give(t, revocation.Removal("ada", "staff"), others...)
		for i := range 20 {
			give(t, revocation.Ban(fmt.Sprint(i)), away)
			away.retain(fmt.Sprint(i), "alone")
		}
		away.unplugged.Store(false)
		time.Sleep(10 * time.Second)
		give(t, delayed, away)

		for _, n := range w.nodes {
			if _, removed := n.Revocations.Removal("ada", "staff"); n.Revocations.BarredFor("bo") > 0 || !removed || n.Revocations.Groups("erased") != nil {
				t.Errorf("node %d has %+v", n.id, n.Revocations.Select(func(*revocation.Entry) bool { return true }))
			}
			for i := range 20 {
				if _, ok := n.Retained.Get(fmt.Sprint(i)); !ok || n.Revocations.BarredFor(fmt.Sprint(i)) == 0 {
					t.Errorf("node %d lacks change %d of the node that was cut off", n.id, i)
				}
			}
		}

		away.fleet.SendOrder(give(t, revocation.Addition("cy", "news"), away), []string{"1"})
		time.Sleep(time.Second)
		if !slices.Contains(others[0].Revocations.Groups("cy"), "news") {
			t.Error("an order has not reached the node that missed the request")
		}
	})
}

func FuzzCopy(f *testing.F) {
	f.Add(ringRecord(1, orderRecord(revocation.Entry{User: "ann", Effect: revocation.Revoked, Stamp: 1})))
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
