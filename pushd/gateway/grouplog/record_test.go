package grouplog

import (
	"slices"
	"testing"
	"testing/synctest"
	"unsafe"
)

func (g *gateway) countActive() int {
	var logs []Log
	for i := range g.stripes {
		logs = g.activeLogs(i, logs)
	}
	return len(logs)
}

func TestIdleLogIsOnlyARecord(t *testing.T) {
	if size := unsafe.Sizeof(record{}); size != 40 {
		t.Errorf("a record has %d bytes", size)
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		g := w.gateways[0]
		f := func(when string, want int) {
			t.Helper()
			if got := g.countActive(); got != want {
				t.Errorf("%s, %d logs are on the heap", when, got)
			}
		}
		start := g.start()
		f("before the first message", 0)
		log := g.Of(room)
		if n := testing.AllocsPerRun(100, func() { g.Open("room"); log.Find(start); log.Now(0) }); n != 0 {
			t.Errorf("a subscription to an idle group takes %v allocations", n)
		}
		tag, last := g.add(1)
		w.now += 60_000
		g.Expire()
		f("while a loop has yet to deliver the expired message", 1)
		if step := log.Walk(0, tag); step.Late || step.Gap {
			t.Errorf("the loop's step is %+v", step)
		}
		f("after the delivery", 0)
		g.add(2)
		if got, ok := g.resume(*last); !ok || !slices.Equal(got, []int{2}) {
			t.Errorf("a client from before the pause gets %v, %t", got, ok)
		}
	})
}

// The row of a dropped log serves another group, while a search and a subscription still refer to the log.
func TestDroppedLogLeavesItsRowAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newWorld(t, 1).gateways[0]
		old, searches := g.Open("old"), 0
		old.Search(nil, func() { searches++ })
		g.Drop("old")
		start := g.start()
		g.add(1)
		old.Interrupt()
		old.Search(&start, func() { searches++ })
		_, found := old.Find(start)
		if got, ok := g.resume(start); !ok || len(got) != 1 || found || searches != 2 || old.row != g.Of(room).row {
			t.Errorf("the new log replays %v, %t; the dropped log finds its position: %t; %d searches have ended", got, ok, found, searches)
		}
	})
}

func TestPositionOfAnIdleGroupCostsOneQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		last := w.gateways[0].start()
		before := w.inexact
		if got, ok := w.gateways[1].resume(last); !ok || len(got) > 0 || before-w.inexact != 1 {
			t.Errorf("got %v, %t, after %d queries", got, ok, before-w.inexact)
		}
	})
}
