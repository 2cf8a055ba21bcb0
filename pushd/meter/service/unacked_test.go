package service

import (
	"slices"
	"testing"
)

func TestConnectionIsReportedUntilItAcknowledges(t *testing.T) {
	const acking, silent = 1, 2
	var u Unacked
	var now uint32
	after := func(seconds int, want ...uint32) {
		t.Helper()
		var got []uint32
		for range seconds {
			now += 1000
			u.Sweep(now, func(uint32) {}, func(slot uint32) { got = append(got, slot) })
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("at %d ms: got %v, want %v", now, got, want)
		}
	}
	u.Acked(1, acking)
	for slot := range uint32(3) {
		u.Written(slot+1, acking, now)
	}
	u.Written(4, silent, now)
	after(5)
	u.Acked(1, acking)
	u.Written(2, acking, now) // a second message does not extend the time
	after(5, 2, 3)
	u.Remove(3)
	after(20, 2, 2)
	if harms := u.Harms(2, now); len(harms) != 1 || harms[0].Seconds != 30 || u.Harms(1, now) != nil {
		t.Errorf("got %+v", harms)
	}
	u.Acked(2, acking)
	after(60)

	for slot := range uint32(2 * unackedMax) {
		u.Written(slot, acking, now)
	}
	expect(t, "watched connections", len(u.waits), unackedMax)
}
