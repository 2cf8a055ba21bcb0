package recent

import (
	"testing"
	"testing/synctest"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestLogNeedsNoHeap(t *testing.T) {
	if record, entry := unsafe.Sizeof(record{}), entrySize; record != 112 || entry != 24 {
		t.Errorf("a record has %d bytes, and an entry %d", record, entry)
	}
	forBothKinds(t, 1, func(t *testing.T, w *world) {
		g := w.gateways[0]
		start, mark := g.start(), uint64(0)
		log := g.Of(room)
		allocations := testing.AllocsPerRun(200, func() {
			msg, _, _ := g.Messages.New(8, slab.Meta{})
			mark++
			msg, added := log.Append(msg, mark, allLoops)
			g.Messages.Release(msg)
			g.Open("room").Find(added.Position)
			log.Find(start)
		})
		if allocations != 0 || log.Len() != 50 {
			t.Errorf("a message and a subscription take %v allocations, and the log has %d messages", allocations, log.Len())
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
