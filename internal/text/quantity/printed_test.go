package quantity

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/units"
)

// printers are the functions with which pushctl prints quantities.
var printers = []struct {
	name      string
	dimension Dimension
	print     func(float64) string
}{
	{"Count", Count, func(v float64) string { return units.Count(int64(math.Round(v))) }},
	{"Large", Count, units.Large},
	{"Figure", Count, units.Figure},
	{"Rate", Rate, units.Rate},
	{"Bytes", Size, units.Bytes[float64]},
	{"ByteRate", ByteRate, units.ByteRate},
	{"Percent", Percent, units.Percent},
	{"Seconds", Time, units.Seconds},
	{"Cell", Time, units.Cell},
}

// drawValue returns values of every magnitude, many of them next to a point where a printer changes its unit.
func drawValue(r *rand.Rand) float64 {
	v := math.Pow(10, r.Float64()*23-8)
	if r.IntN(2) == 0 {
		edges := []float64{0.0005, 0.01, 0.05, 1, 10, 60, 1000, 3600, 1e4, 86400, 1e6, 1e7, 1e9, 1e12, 1e15}
		v = edges[r.IntN(len(edges))] * (1 + (r.Float64()-0.5)*0.02)
	}
	if r.IntN(5) == 0 {
		return -v
	}
	return v
}

// lastDigit returns the value of one step in the last printed digit.
func lastDigit(q Quantity) float64 {
	last := q.terms[len(q.terms)-1]
	_, decimals, _ := strings.Cut(last.number, ".")
	return math.Pow10(-len(decimals)) * float64(last.unit.times) / float64(last.unit.over)
}

// fitting lists the dimensions that may read a printed text. A plain number has none of its own, and "/s" is optional.
func fitting(printed Dimension, text string) []Dimension {
	switch {
	case printed == Count && strings.HasSuffix(text, "M"):
		return []Dimension{Count, Rate, Size, ByteRate, Percent, Factor}
	case printed == Count:
		return []Dimension{Count, Rate, Size, ByteRate, Percent, Factor, Time}
	case printed == Rate || printed == Size:
		return []Dimension{printed, ByteRate}
	}
	return []Dimension{printed}
}

func TestPrintedQuantitiesAreReadBack(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		v := drawValue(r)
		for _, p := range printers {
			text, isBound := strings.CutPrefix(p.print(v), "<")
			q, err := Parse(text, p.dimension)
			if err != nil {
				t.Fatalf("%s(%v) = %q, which %v", p.name, v, text, err)
			}
			if isBound && v >= q.Float() || math.Abs(q.Float()-v) > lastDigit(q) {
				t.Fatalf("%s(%v) = %q, which is read as %v", p.name, v, text, q.Float())
			}
			for _, other := range []Dimension{Count, Rate, Size, ByteRate, Percent, Factor, Time} {
				_, err := Parse(text, other)
				if want := slices.Contains(fitting(p.dimension, text), other); (err == nil) != want {
					t.Fatalf("%s(%v) = %q as %s: got error %v, want accepted = %v", p.name, v, text, other, err, want)
				}
			}
		}
	}
}

func TestPrintedDurationsAreReadBackExactly(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	durations := []time.Duration{0, math.MaxInt64, math.MinInt64}
	for range 2000 {
		precision := time.Duration(math.Pow10(r.IntN(12)))
		durations = append(durations, time.Duration(int64(r.Uint64())>>r.IntN(64)).Truncate(precision))
	}
	for _, d := range durations {
		for _, text := range []string{FormatDuration(d), d.String()} {
			if got, err := Duration(text); err != nil || got != d {
				t.Fatalf("%q is read as %v, %v", text, got, err)
			}
		}
	}
}
