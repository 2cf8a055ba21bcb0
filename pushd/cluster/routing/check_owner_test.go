package routing

import "testing"

func TestCheckOfAnOwnerTouchesNoPartition(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.run(silence)
	n, owner := w.nodes[0], w.nodes[1].gateway.self.Name
	partitions := len(n.gateway.local)
	f := func(want bool) {
		t.Helper()
		got := !want
		n.do(func() { got = n.CheckOwner(owner) })
		if got != want || len(n.gateway.local) != partitions {
			t.Errorf("confirmed %t, with subscriptions in %d partitions", got, len(n.gateway.local))
		}
	}
	f(true)
	f(false) // the record is still on its way
	w.run(silence)
	f(true)
}
