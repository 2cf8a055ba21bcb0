package routing

import (
	"errors"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// The hello of release 0.7.0 lacks the last flag.
func TestNodeOfAnOlderReleaseIsShutOut(t *testing.T) {
	w := newWorld(t, 1, 3)
	entry, old, gateway := w.nodes[0], w.nodes[1], w.nodes[2]
	c := gateway.connect(ownedBy(old))
	w.run(time.Second)
	for _, n := range []*simNode{entry, gateway} {
		n.do(func() {
			if err := n.Receive(old.name, Decode([]byte("H\x01\x00\x00\x01e\x00\x00\x00\x01"))); !errors.Is(err, build.ErrTooOld) {
				t.Errorf("%s: got %v", n.name, err)
			}
		})
	}
	w.run(silence)
	m := entry.send(c.name, 0)
	w.run(time.Second)
	if m.result != message.Routed || len(c.got) != 1 || entry.byName[old.name].owned != 0 {
		t.Errorf("message %+v, client %+v, and the old node owns %d partitions", m, c, entry.byName[old.name].owned)
	}
}
