package recent

import (
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// A log without positions later replaces its messages with copies, which the subscribers receive. If the ID of
// the original were forgotten, a publisher's retry would reach these subscribers again.
func TestReplacedMessageKeepsItsID(t *testing.T) {
	for name, gateways := range map[string]int{"own positions": 1, "adopted positions": 2} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, gateways)
			for _, other := range w.gateways[1:] {
				other.start()
				other.add(1)
			}
			g := w.gateways[0]
			g.Messages.Unheard = func(*slab.Meta) { t.Errorf("%s: the ID was forgotten", name) }
			g.Open("room")
			msg, _, _ := g.Messages.New(0, slab.Meta{ID: 1})
			msg, _ = g.Of(room).Append(msg, 1, allLoops)
			g.Messages.Release(msg)
			g.start()
		})
	}
}
