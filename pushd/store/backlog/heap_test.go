package backlog

import (
	"math"
	"testing"
)

func TestHeapGuard(t *testing.T) {
	const mib = 1 << 20
	var used, limit, live int64
	var pauses uint64
	g := heapGuard{
		heap:    func() (int64, int64) { return used, limit },
		collect: func() { used, pauses = live, pauses+1 },
	}
	for _, c := range []struct {
		name                     string
		store, used, live, limit int64
		count                    int
		pauses                   uint64
	}{
		{"no limit", 1 << 40, 9000 * mib, 0, math.MaxInt64, math.MaxInt, 0},
		{"the whole store fits", 100 * mib, 2000 * mib, 0, 1024 * mib, math.MaxInt, 0},
		{"room for 64 blocks", 1 << 40, 640 * mib, 0, 1024 * mib, 16, 0},
		{"no room yet", 1 << 40, 1150 * mib, 0, 1024 * mib, 1, 0},
		{"blocks fill the heap", 1 << 40, 1160 * mib, 512 * mib, 1024 * mib, 20, 1},
		{"other objects fill the heap", 1 << 40, 2000 * mib, 2000 * mib, 1024 * mib, 4, 2},
		{"which does not stop each read", 1 << 40, 2100 * mib, 2000 * mib, 1024 * mib, 1, 2},
		{"but still limits the blocks", 1 << 40, 2200 * mib, 2000 * mib, 1024 * mib, 4, 3},
		{"the other objects are freed", 1 << 40, 640 * mib, 0, 1024 * mib, 16, 3},
		{"and the limit applies again", 1 << 40, 1160 * mib, 512 * mib, 1024 * mib, 20, 4},
	} {
		used, live, limit = c.used, c.live, c.limit
		count := g.admit(uint64(c.store))
		g.done()
		if count != c.count || pauses != c.pauses {
			t.Errorf("%s: %d reads after %d pauses, want %d after %d", c.name, count, pauses, c.count, c.pauses)
		}
	}
}

func TestResponsesFitTheLimit(t *testing.T) {
	for _, c := range []struct {
		limit        int64
		messageBytes uint64
		want         int
	}{
		{math.MaxInt64, 64 << 10, togetherMax},
		{256 << 20, 200, togetherMax},
		{128 << 20, 6000, 20},
		{256 << 20, 64 << 10, 32},
		{1 << 20, 64 << 10, 8},
	} {
		g := heapGuard{heap: func() (int64, int64) { return 0, c.limit }}
		if got := g.responses(c.messageBytes); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
