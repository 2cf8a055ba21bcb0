package recent

import (
	"slices"
	"testing"
	"testing/synctest"
)

// One gateway has had a local message a while ago. Its clients and those of the others then move in any order.
func TestOldLocalMessageCausesNoGap(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {1, 0, 2}, {2, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			var clients []Position
			for _, g := range w.gateways {
				clients = append(clients, g.start())
			}
			_, local := w.gateways[0].addTo(room, 99, Local)
			clients[0] = *local
			w.now += 80_000
			for _, g := range w.gateways {
				g.Expire()
				g.add(1)
			}
			for _, to := range slices.Concat(order, order) {
				for from, p := range clients {
					if got, ok := w.gateways[to].resume(p); !ok || !slices.Equal(got, []int{1}) {
						t.Errorf("order %v: a client from gateway %d gets %v, %t on gateway %d", order, from, got, ok, to)
					}
				}
			}
		})
	}
}

func TestMissedLocalMessageIsReplayedOrReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		g := w.gateways[0]
		start := g.start()
		_, first := g.addTo(room, 1, Local)
		g.addTo(room, 2, Local)
		if got, ok := g.resume(*first); !ok || !slices.Equal(got, []int{2}) {
			t.Errorf("got %v, %t; want the second message", got, ok)
		}
		w.now += 80_000
		g.Expire()
		if got, ok := g.resume(start); ok {
			t.Errorf("got %v without a gap after the messages have expired", got)
		}
	})
}
