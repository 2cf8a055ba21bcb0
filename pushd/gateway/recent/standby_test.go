package recent

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// pass lets time pass on all gateways.
func (w *world) pass(d time.Duration) {
	w.now += uint32(d.Milliseconds())
	for _, g := range w.gateways {
		g.Expire()
	}
	w.settle()
}

// withStandby returns a gateway with one message, its position before that, and its standby.
func withStandby(w *world) (g, standby *gateway, start Position) {
	g, standby = w.gateways[0], w.gateways[1]
	start = g.start()
	g.add(1)
	standby.Hold(g.name("room"), g.Of(room).Status().Position, 0)
	w.settle()
	return g, standby, start
}

func TestStandbyReplaysAfterACrash(t *testing.T) {
	forBothKinds(t, 2, func(t *testing.T, w *world) {
		_, standby, start := withStandby(w)
		w.gateways = w.gateways[1:]
		standby.Abandon(0, func(Name) bool { return true })
		if added, _ := standby.add(2); !added.Awaited || standby.Copying() {
			t.Errorf("the result is %+v", added)
		}
		if got, ok := standby.resume(start); !ok || !slices.Equal(got, []int{1, 2}) {
			t.Errorf("the client gets %v, %t", got, ok)
		}
	})
}

func TestStandbyInDoubtAsksTheOthers(t *testing.T) {
	forBothKinds(t, 2, func(t *testing.T, w *world) {
		g, standby, start := withStandby(w)
		g.add(2) // the standby has yet to learn that it lacks this
		w.doubts = true
		if got, ok := standby.resume(start); !ok || !slices.Equal(got, []int{1, 2}) {
			t.Errorf("the client gets %v, %t", got, ok)
		}
	})
}

func TestInterruptedStandbyCopiesTheLogAgain(t *testing.T) {
	forBothKinds(t, 2, func(t *testing.T, w *world) {
		g, standby, start := withStandby(w)
		g.add(2)
		standby.Of(room).Interrupt()
		w.pass(time.Second)
		w.gateways = w.gateways[1:]
		if got, ok := standby.resume(start); !ok || !slices.Equal(got, []int{1, 2}) {
			t.Errorf("the client gets %v, %t", got, ok)
		}
	})
}

func TestPositionLastsUntilAMessageHasExpired(t *testing.T) {
	f := func(what string, after func(*world), want bool) {
		t.Helper()
		forBothKinds(t, 2, func(t *testing.T, w *world) {
			g, standby, _ := withStandby(w)
			w.pass(2 * time.Hour) // a receiver and a holder keep the logs
			last := g.Of(room).Status().Position
			g.Of(room).Leave()
			w.pass(time.Minute)
			if standby.Of(room).Release(0); g.withdrawn != 1 {
				t.Errorf("%s: the log was withdrawn %d times", what, g.withdrawn)
			}
			after(w)
			for _, each := range w.gateways {
				if logs, _ := each.Held(); (logs == 1) != want {
					t.Errorf("%s: a node has %d logs", what, logs)
				}
			}
			if _, ok := standby.resume(last); ok != want {
				t.Errorf("%s: the position is found: %t", what, ok)
			}
		})
	}
	publish := func(w *world) {
		for _, g := range w.gateways {
			g.add(2)
		}
	}
	f("quiet", func(w *world) { w.pass(50 * time.Minute) }, true)
	f("too long", func(w *world) { w.pass(time.Hour) }, false)
	f("a new message", func(w *world) { publish(w); w.pass(50 * time.Second) }, true)
	f("an expired message", func(w *world) { publish(w); w.pass(time.Minute) }, false)
	f("no memory", func(w *world) {
		for _, g := range w.gateways {
			g.set("log.positions_max", 0)
		}
		for range 60 {
			w.pass(time.Second)
		}
	}, false)
}

// A user's frames have positions at once, although the log may yet adopt others.
func TestProvisionalPositionStaysValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.ofUser = true
		other, g := w.gateways[0], w.gateways[1]
		other.start()
		_, provisional, agreed := g.Open("room").Start(0)
		g.start()
		g.add(1)
		if got, ok := g.resume(provisional); agreed || !ok || !slices.Equal(got, []int{1}) {
			t.Errorf("the client gets %v, %t", got, ok)
		}
	})
}
