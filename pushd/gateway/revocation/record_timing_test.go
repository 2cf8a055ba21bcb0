package revocation

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"testing"
)

// BenchmarkOpen loads a million deletions, and reports their memory.
func BenchmarkOpen(b *testing.B) {
	const entries = 1_000_000
	for _, rooms := range []int{1, entries} {
		b.Run(fmt.Sprint(rooms, " rooms"), func(b *testing.B) {
			path := filepath.Join(b.TempDir(), FileName)
			r := open(b, path)
			for i := range entries {
				if err := r.Give(new(DeletionOfID(true, fmt.Sprint("room:", i%rooms), fmt.Sprintf("%016x", rand.Uint64()))), 0); err != nil {
					b.Fatal(err)
				}
			}
			if err := r.Sync(); err != nil {
				b.Fatal(err)
			}
			var before, after runtime.MemStats
			for b.Loop() {
				b.StopTimer()
				runtime.GC()
				runtime.ReadMemStats(&before)
				b.StartTimer()
				open(b, path) // its cleanup keeps it alive
			}
			runtime.GC()
			runtime.ReadMemStats(&after)
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/entries, "B/entry")
		})
	}
}
