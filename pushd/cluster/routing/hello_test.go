package routing

import (
	"errors"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func TestNodeOfAnOlderReleaseIsShutOut(t *testing.T) {
	const start = "H\x01\x00\x00\x00\x01e\x00\x00\x00\x00" // up to the flags
	t.Run("by its release", func(t *testing.T) { testShutOut(t, start+"\x01\x01\x01\x050.8.5") })
	t.Run("0.8.0, which sends none", func(t *testing.T) { testShutOut(t, start+"\x01\x01") })
	t.Run("0.9.0 and later releases join", func(t *testing.T) {
		for _, end := range []string{"\x01\x01\x01", "\x01\x01\x01\x060.11.0\x07"} {
			w := newWorld(t, 1, 2)
			w.run(time.Second)
			w.nodes[0].do(func() {
				if err := w.nodes[0].Receive(w.nodes[1].name, Decode([]byte(start+end))); err != nil {
					t.Errorf("%q: %v", end, err)
				}
			})
		}
	})
}

func testShutOut(t *testing.T, hello string) {
	w := newWorld(t, 1, 3)
	entry, old, gateway := w.nodes[0], w.nodes[1], w.nodes[2]
	c := gateway.connect(ownedBy(old))
	w.run(time.Second)
	for _, n := range []*simNode{entry, gateway} {
		n.do(func() {
			if err := n.Receive(old.name, Decode([]byte(hello))); !errors.Is(err, build.ErrTooOld) {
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
