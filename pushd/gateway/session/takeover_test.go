package session

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// TestAFullLoopIsTakenOver by a successor with as many slots, and not by one with fewer.
func TestAFullLoopIsTakenOver(t *testing.T) {
	r := newRig(t)
	f := func(slots int, fits bool) {
		t.Helper()
		var record handover.Enc
		record.List(2, make([]uint64, slots)...)
		var err error
		r.do(func() { err = r.table.takeOverLoop(&Inherited{}, record) })
		if (err == nil) != fits {
			t.Errorf("%d slots used, room for %d: %v", slots, rigSlots, err)
		}
	}
	f(rigSlots, true)
	f(rigSlots+1, false)
}
