package link

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

// One iteration is one record of 256 bytes from one side to the other in the same
// process, so many at a time.
func BenchmarkRecords(b *testing.B) {
	for _, n := range []int{1, 10, 50} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var to [2]*Link
			side := func(other int) *Link {
				return New(Config{
					Send:    func(f []byte) error { return to[other].Receive(append([]byte(nil), f...)) },
					Take:    func(uint32, Records) bool { return true },
					Lost:    func(time.Duration) {},
					Up:      func() {},
					Silence: func() time.Duration { return time.Minute },
					Bytes:   func() int64 { return 4 << 20 },
				})
			}
			to = [2]*Link{side(1), side(0)}
			for _, l := range to {
				l.Start()
				defer l.Close(b.Context(), false)
			}
			for !to[0].Stats().Up {
				runtime.Gosched()
			}
			record := number(1, 256)
			b.ReportAllocs()
			b.SetBytes(256)
			for i := 0; b.Loop(); i++ {
				for to[0].Put(record) != nil {
					runtime.Gosched()
				}
				if i%n == n-1 {
					for to[1].Stats().In <= uint64(i) && to[0].Stats().Records > 0 {
						runtime.Gosched()
					}
				}
			}
		})
	}
}
