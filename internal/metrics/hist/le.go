package hist

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
)

// LatencyBounds returns the bounds in seconds that the project's latency
// histograms share on pages of metrics: 10 µs to 10 s.
func LatencyBounds() []float64 {
	return []float64{10e-6, 25e-6, 50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 5e-3,
		10e-3, 25e-3, 50e-3, 100e-3, 250e-3, 500e-3, 1, 2.5, 5, 10}
}

// WritePrometheus writes l as a histogram in seconds with the bounds given,
// which must grow. A bucket of l that straddles a bound counts on the side
// where its middle lies, so a bound is off by at most 1.6 % of itself. l must
// not change meanwhile.
func (l *Log) WritePrometheus(w io.Writer, name string, bounds []float64) error {
	return writeLE(w, name, bounds, l.counts[:], func(i int) float64 { return float64(middle(i)) / 1e9 }, float64(l.sum)/1e9)
}

// writeLE writes buckets, whose middles grow, as Prometheus reads them. (The
// vmrange buckets of other libraries cannot be read by plain Prometheus.)
func writeLE(w io.Writer, name string, bounds []float64, counts []uint64, middle func(int) float64, sum float64) error {
	var b strings.Builder
	total, k := uint64(0), 0
	upTo := func(limit float64) {
		for ; k < len(bounds) && limit > bounds[k]; k++ {
			fmt.Fprintf(&b, "%s_bucket{le=\"%s\"} %d\n", name, strconv.FormatFloat(bounds[k], 'g', -1, 64), total)
		}
	}
	for i, n := range counts {
		upTo(middle(i))
		total += n
	}
	upTo(math.Inf(1))
	fmt.Fprintf(&b, "%s_bucket{le=\"+Inf\"} %d\n%s_sum %s\n%s_count %d\n", name, total, name, strconv.FormatFloat(sum, 'g', -1, 64), name, total)
	_, err := io.WriteString(w, b.String())
	return err
}
