package heartbeat

import (
	"slices"
	"testing"
)

func sweepOrder(n uint32) (order []uint32) {
	for i := uint32(0); len(order) == 0 || i != 0; i = nextInSweep(i, n) {
		order = append(order, i)
	}
	return order
}

func TestSweepVisitsEachSlotOnce(t *testing.T) {
	for _, n := range []uint32{1, 2, 255, 256, 257, 1000, 18_000} {
		order := sweepOrder(n)
		slices.Sort(order)
		if len(order) != int(n) || len(slices.Compact(order)) != int(n) || order[n-1] != n-1 {
			t.Errorf("a sweep of %d slots has %d visits, or visits a slot twice", n, len(order))
		}
	}
}

// The first tenth of the slots connected together. No tick may have much more than its share of them.
func TestSweepSpreadsNeighbours(t *testing.T) {
	const n, perTick = 18_000, 750
	for tick := range slices.Chunk(sweepOrder(n), perTick) {
		if due := len(slices.DeleteFunc(tick, func(i uint32) bool { return i >= n/10 })); due > perTick/8 {
			t.Fatalf("one tick of %d visits has %d of them", perTick, due)
		}
	}
}
