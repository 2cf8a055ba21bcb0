package tune

import (
	"runtime"
	"runtime/metrics"
)

// A collection takes time only for objects with pointers. The store's buffers have none, so a reserve for them would
// cost memory and save nothing. gc.percent therefore applies to the scanned part of the heap.

const (
	// reserveMin keeps a heap with few pointers from being collected many times a second.
	reserveMin = 16 << 20
	// percentStep rounds the result, because each change stops the program for a moment.
	percentStep = 10
)

// ScaledPercent returns the percentage of the whole live heap that stands for a percentage of its scanned part.
func ScaledPercent(percent int) int {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(s)
	return scale(percent, s[0].Value.Uint64(), s[1].Value.Uint64())
}

func scale(percent int, live, scanned uint64) int {
	reserve := max(reserveMin, min(scanned, live)*uint64(percent)/100)
	return min(percent, int(100*reserve/max(1, live))/percentStep*percentStep+percentStep)
}

// afterCollection calls f once, after the next collection.
func afterCollection(f func()) { runtime.AddCleanup(new([64]byte), func(f func()) { f() }, f) }

// turnAfterCollections has the percentage set again after each collection, until Close.
func (t *Tuner) turnAfterCollections() {
	t.gc.after(func() {
		select {
		case <-t.stop:
		default:
			t.turn()
			t.turnAfterCollections()
		}
	})
}
