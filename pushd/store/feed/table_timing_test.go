package feed

import (
	"fmt"
	"runtime"
	"testing"
)

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkFollows measures the memory of a million follows, and the lookup of one user.
func BenchmarkFollows(b *testing.B) {
	for _, each := range []int{1, 10} {
		b.Run(fmt.Sprint(each, " each"), func(b *testing.B) {
			f := newTable()
			before := heap()
			const all = 1_000_000
			for user := range uint64(all / each) {
				groups := make([]string, each)
				for i := range groups {
					groups[i] = fmt.Sprint("group-", (int(user)+i*i)%10_000)
				}
				f.set(user*0x9e3779b97f4a7c15, groups)
			}
			took := heap() - before
			b.ResetTimer()
			for i := range b.N {
				if len(f.of(uint64(i%(all/each))*0x9e3779b97f4a7c15)) != each {
					b.Fatal("a subscription is missing")
				}
			}
			b.ReportMetric(float64(took)/all, "heap-B/subscription")
		})
	}
}
