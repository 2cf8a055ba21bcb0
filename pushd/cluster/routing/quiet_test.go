package routing

import (
	"testing"
	"time"
)

func TestQuietSince(t *testing.T) {
	f := func(name string, want bool, meanwhile func(w *world, send func())) {
		w := newWorld(t, 1, 3)
		entry, owner, gateway := w.nodes[0], w.nodes[1], w.nodes[2]
		w.run(3 * silence)
		group := channel(0)
		for i := 1; gateway.Homes()(group) != owner.name; i++ {
			group = channel(i)
		}
		send := func() {
			entry.send(group, 0)
			w.run(time.Second)
		}
		send()
		since := w.now
		meanwhile(w, send)
		gateway.connect(group)
		w.run(time.Second)
		if got := gateway.QuietSince(group, since); got != want {
			t.Errorf("%s: quiet is %t", name, got)
		}
	}
	f("only an earlier message", true, func(*world, func()) {})
	f("a message", false, func(_ *world, send func()) { send() })
	f("a message through an owner that has crashed", false, func(w *world, send func()) {
		send()
		w.nodes[1].dead = true
		w.run(3 * silence)
	})
}
