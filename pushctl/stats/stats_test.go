package stats

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestMedian(t *testing.T) {
	if odd, even, none := Median([]float64{9, 1, 2}), Median([]float64{4, 1, 2, 9}), Median(nil); odd != 2 || even != 3 || !math.IsNaN(none) {
		t.Errorf("got %v, %v and %v", odd, even, none)
	}
}

func TestMarginMatchesStudentsTable(t *testing.T) {
	for n, want := range map[float64]float64{4: 3.182, 6: 2.571, 31: 2.042} {
		s := Sample{N: n, Variance: n - 1}
		if got := s.Margin(); math.Abs(got-want) > 0.01 {
			t.Errorf("%v values: got %v, want %v", n, got, want)
		}
	}
}

func TestSequenceHoldsAtEveryLook(t *testing.T) {
	const runs, alpha = 2000, 0.05
	rng := rand.New(rand.NewPCG(1, 1))
	misses := 0
	for range runs {
		var values []float64
		for range 100 {
			values = append(values, rng.NormFloat64())
			s := Independent(values)
			if math.Abs(s.Mean) > s.Radius(alpha) {
				misses++
				break
			}
		}
	}
	// Far fewer misses would mean that the interval is needlessly wide.
	if misses > runs*alpha || misses < runs*alpha/5 {
		t.Errorf("%d of %d sequences missed the mean", misses, runs)
	}
}

func TestPInvertsRadius(t *testing.T) {
	for _, n := range []float64{5, 12, 300} {
		s := Sample{N: n, Variance: 2}
		if got := s.P(s.Radius(0.001)); math.Abs(got-0.001) > 1e-9 {
			t.Errorf("%v values: got %v", n, got)
		}
	}
}

func TestCorrelatedValuesCountLess(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	values := make([]float64, 3000)
	for i := 1; i < len(values); i++ {
		values[i] = 0.5*values[i-1] + rng.NormFloat64()
	}
	if n := Serial(values).N; n < 850 || n > 1150 {
		t.Errorf("3,000 values with a correlation of 0.5 count as %v, want about 1,000", n)
	}
}
