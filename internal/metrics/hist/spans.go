package hist

import (
	"io"
	"math"
	"runtime/metrics"
	"slices"
)

// Spans is a histogram of seconds of the Go runtime, counted since its start.
// nil is an empty one, as of a number that this runtime does not have.
type Spans metrics.Float64Histogram

// SpansOf returns a copy of what runtime/metrics has read.
func SpansOf(v metrics.Value) *Spans {
	if v.Kind() != metrics.KindFloat64Histogram {
		return nil
	}
	h := v.Float64Histogram()
	return &Spans{Counts: slices.Clone(h.Counts), Buckets: h.Buckets}
}

// Since is what was counted after an earlier copy; all of it after nil.
func (s *Spans) Since(before *Spans) *Spans {
	if s == nil || before == nil {
		return s
	}
	h := &Spans{Buckets: s.Buckets, Counts: slices.Clone(s.Counts)}
	for i, n := range before.Counts {
		h.Counts[i] -= n
	}
	return h
}

// Count is how many there were.
func (s *Spans) Count() (n uint64) {
	if s != nil {
		for _, c := range s.Counts {
			n += c
		}
	}
	return n
}

// Sum is how long they took together, by the middles of their buckets.
func (s *Spans) Sum() (sum float64) {
	if s != nil {
		for i, n := range s.Counts {
			if n > 0 {
				sum += float64(n) * s.middle(i)
			}
		}
	}
	return sum
}

// Quantile is the upper bound of the bucket that holds the share q (0…1), 0
// when there were none.
func (s *Spans) Quantile(q float64) float64 {
	total, seen := s.Count(), uint64(0)
	if total == 0 {
		return 0
	}
	for i, n := range s.Counts {
		if seen += n; n > 0 && float64(seen) >= q*float64(total) {
			if high := s.Buckets[i+1]; !math.IsInf(high, 1) {
				return high
			}
			return s.Buckets[i]
		}
	}
	return 0
}

// middle stands for the values of bucket i; of one without end its other bound.
func (s *Spans) middle(i int) float64 {
	low, high := s.Buckets[i], s.Buckets[i+1]
	switch {
	case math.IsInf(low, -1):
		return high
	case math.IsInf(high, 1):
		return low
	}
	return (low + high) / 2
}

// WritePrometheus writes s with the bounds given, which must grow. A bucket
// that straddles a bound counts on the side where its middle lies.
func (s *Spans) WritePrometheus(w io.Writer, name string, bounds []float64) error {
	if s == nil {
		return nil
	}
	return writeLE(w, name, bounds, s.Counts, s.middle, s.Sum())
}
