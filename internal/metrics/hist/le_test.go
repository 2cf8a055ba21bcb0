package hist

import (
	"bytes"
	"sync"
	"testing"
)

func TestLogWritesLELines(t *testing.T) {
	var l Log
	for _, ns := range []int64{500_000, 900_000, 2_000_000, 500_000_000, 7_000_000_000} {
		l.Record(ns)
	}
	var b bytes.Buffer
	if err := l.WritePrometheus(&b, "x_seconds", []float64{0.001, 0.01, 1}); err != nil {
		t.Fatal(err)
	}
	want := `x_seconds_bucket{le="0.001"} 2
x_seconds_bucket{le="0.01"} 3
x_seconds_bucket{le="1"} 4
x_seconds_bucket{le="+Inf"} 5
x_seconds_sum 7.5034
x_seconds_count 5
`
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
}

func TestSharedIsSafeForManyGoroutines(t *testing.T) {
	var h Shared
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 1000 {
				h.Record(5e8)
			}
		})
	}
	wg.Wait()
	if l := h.Copy(); l.Count() != 4000 || l.Sum() != 2000e9 {
		t.Errorf("lost durations: %d, %d ns together", l.Count(), l.Sum())
	}
}
