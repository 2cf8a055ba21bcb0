package hist

import (
	"math"
	"strings"
	"testing"
)

func TestSpans(t *testing.T) {
	s := &Spans{Buckets: []float64{math.Inf(-1), 0, 0.5, 1.5, 4, math.Inf(1)}, Counts: []uint64{1, 2, 3, 4, 5}}
	f := func(bounds []float64, want string) {
		t.Helper()
		var b strings.Builder
		if err := s.WritePrometheus(&b, "x", bounds); err != nil || b.String() != want {
			t.Errorf("%v, got\n%swant\n%s", err, b.String(), want)
		}
	}
	f([]float64{0.1, 1, 2, 3}, `x_bucket{le="0.1"} 1
x_bucket{le="1"} 6
x_bucket{le="2"} 6
x_bucket{le="3"} 10
x_bucket{le="+Inf"} 15
x_sum 34.5
x_count 15
`)
	f([]float64{9}, "x_bucket{le=\"9\"} 15\nx_bucket{le=\"+Inf\"} 15\nx_sum 34.5\nx_count 15\n")
	lately := s.Since(&Spans{Buckets: s.Buckets, Counts: []uint64{1, 2, 3, 0, 5}})
	if lately.Count() != 4 || lately.Quantile(0.5) != 4 || s.Quantile(1) != 4 || s.Quantile(0.1) != 0.5 || lately.Sum() != 11 {
		t.Errorf("%d, median %v, longest of all %v, sum %v", lately.Count(), lately.Quantile(0.5), s.Quantile(1), lately.Sum())
	}
	var none *Spans
	if s.Since(none) != s || none.Since(s).Count() != 0 || none.Quantile(0.5) != 0 || none.Sum() != 0 {
		t.Error("nothing is not nothing")
	}
}
