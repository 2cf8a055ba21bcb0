package broker

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestDedup(t *testing.T) {
	d, last := newDedup(8), uint32(0)
	f := func(hash uint64, now uint32, want bool) {
		t.Helper()
		place, got := d.remember(hash, targetUser, now, 100)
		if got != want || got != (place == 0) {
			t.Errorf("remember(%d) at %d = %d, %v; want %v", hash, now, place, got, want)
		}
		if !got {
			last = place
		}
	}
	start := ^uint32(0) - 50 // the clock wraps in the test
	f(1, start, false)
	f(1, start+99, true)
	f(1, start+100, false)
	f(1, start+150, true)
	d.forget(last, start+99) // of another time: not what is there now
	f(1, start+150, true)
	d.forget(last, start+100)
	f(1, start+151, false)
	for i := uint64(2); i <= 8; i++ {
		f(i, start+150+uint32(i), false)
	}
	f(9, start+160, false) // a ninth: the oldest gives way
	f(1, start+161, false)
	f(8, start+162, true)
}

// Two publishers can reach the table in the opposite order of their clock readings.
func TestDedupWithAnEarlierClockReading(t *testing.T) {
	d := newDedup(8)
	d.remember(1, targetUser, 1001, 100)
	if _, seen := d.remember(1, targetUser, 1000, 100); !seen {
		t.Error("the duplicate was accepted")
	}
}

func TestDedupGrowsWithTheIDs(t *testing.T) {
	const ids, window = 600_000, 60_000
	hashOf := func(i uint64) uint64 { return rand.NewPCG(i, 1).Uint64() | 1<<63 }
	k := NewKnobs(knob.NewRegistry())
	k.FollowMemory(8 << 30)
	d, places := newDedup(int(k.DedupEntries.Get())), make([]uint32, ids)
	for i := range uint64(ids) {
		if places[i], _ = d.remember(hashOf(i), targetUser, 1, window); i == 1000 && d.levels[1].buckets.Load() != nil {
			t.Error("a few IDs have allocated a second level")
		}
	}
	successor := newDedup(int(k.DedupEntries.Get()))
	for place, e := range d.all {
		successor.restore(place, e)
	}
	successor.forget(places[ids-1], 1)
	for i := range uint64(ids) {
		if _, seen := successor.remember(hashOf(i), targetUser, 1000, window); seen != (i < ids-1) {
			t.Fatalf("the retry of ID %d: seen is %t", i, seen)
		}
	}
	if short := d.shortWindow(1000, window); short != 0 {
		t.Errorf("the window is reported as %v", short)
	}
}

func TestDedupReportsAShortenedWindow(t *testing.T) {
	d := newDedup(8)
	for i := range uint32(9) {
		d.remember(uint64(i+1), targetUser, 10*i, 1000)
	}
	if during, after := d.shortWindow(1079, 1000), d.shortWindow(1080, 1000); during != 81*time.Millisecond || after != 0 {
		t.Errorf("the window is reported as %v, and after a window without evictions as %v", during, after)
	}
}
