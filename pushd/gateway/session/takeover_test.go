package session_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// TestAFullLoopIsTakenOver by a successor with as many slots, and not by one with fewer.
func TestAFullLoopIsTakenOver(t *testing.T) {
	r := sessiontest.New(t)
	f := func(slots int, fits bool) {
		t.Helper()
		var record handover.Enc
		record.List(2, make([]uint64, slots)...)
		var err error
		r.Do(func() { err = r.Table.TakeOverLoop(record) })
		if (err == nil) != fits {
			t.Errorf("%d slots used, room for %d: %v", slots, sessiontest.RigSlots, err)
		}
	}
	f(sessiontest.RigSlots, true)
	f(sessiontest.RigSlots+1, false)
}
