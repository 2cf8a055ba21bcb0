// Package stats has the statistics of benchmarks and experiments.
package stats

import (
	"math"
	"slices"
)

// Mean is NaN for no values.
func Mean(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// Median is NaN for no values.
func Median(values []float64) float64 {
	n := len(values)
	if n == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// MedianError estimates the standard error of the median from the median absolute deviation.
func MedianError(values []float64) float64 {
	median := Median(values)
	deviations := make([]float64, len(values))
	for i, v := range values {
		deviations[i] = math.Abs(v - median)
	}
	const toSigma, ofMedian = 1.4826, 1.2533 // of a normal distribution
	return toSigma * ofMedian * Median(deviations) / math.Sqrt(float64(len(values)))
}

// Sample summarizes measurements.
type Sample struct {
	N        float64 // the number of independent values that the measurements are worth
	Mean     float64
	Variance float64 // the mean squared deviation
}

// Independent summarizes values that do not depend on each other.
func Independent(values []float64) Sample {
	s := Sample{N: float64(len(values)), Mean: Mean(values)}
	for _, v := range values {
		s.Variance += (v - s.Mean) * (v - s.Mean) / s.N
	}
	return s
}

// Serial summarizes a time series. It reduces N by the correlation of neighbouring values, as for an AR(1) process.
func Serial(values []float64) Sample {
	s := Independent(values)
	if !(s.Variance > 0) {
		return s
	}
	correlation := 0.0
	for i := 1; i < len(values); i++ {
		correlation += (values[i] - s.Mean) * (values[i-1] - s.Mean) / (s.N * s.Variance)
	}
	correlation += (1 + 3*correlation) / s.N // a short series understates it
	correlation = min(max(correlation, 0), 0.9)
	s.N *= (1 - correlation) / (1 + correlation)
	return s
}

// Error is the standard error of the mean. It is infinite if N is 1 or less.
func (s Sample) Error() float64 {
	if s.N <= 1 {
		return math.Inf(1)
	}
	return math.Sqrt(s.Variance / (s.N - 1))
}

// Margin is the radius of Student's 95 % interval, for a sample whose size was fixed in advance.
// It is infinite if N is less than 3.
func (s Sample) Margin() float64 {
	if s.N < 3 {
		return math.Inf(1)
	}
	x := 1 / (s.N - 1)
	quantile := 1.96 + x*(2.372+x*(2.823+x*(2.556+x*1.59))) // Cornish-Fisher expansion
	return quantile * s.Error()
}

// prior is a normal prior for the mean in units of the standard deviation, with its weight in the mixture.
type prior struct{ precision, weight float64 }

// The wide prior finds a huge effect in four or five values.
func priors() [2]prior { return [2]prior{{precision: 1, weight: 0.9}, {precision: 0.001, weight: 0.1}} }

// Radius is the radius of a confidence sequence: the probability that the true mean is ever farther from the
// sample's mean, however often the growing sample is checked, is at most alpha. It is infinite for too few values.
//
// It inverts the scale-invariant mixture martingale of the t-test, which is exact for normal values:
// M = sqrt(r) * ((1+z) / (1+r*z))^(N/2), with z = (mean-μ)² / variance and r = precision / (N+precision).
func (s Sample) Radius(alpha float64) float64 {
	radius := math.Inf(1)
	for _, p := range priors() {
		r := p.precision / (s.N + p.precision)
		level := alpha * p.weight
		q := math.Pow(level*level*r, -1/s.N)
		if q*r < 1 {
			radius = min(radius, math.Sqrt(s.Variance*(q-1)/(1-q*r)))
		}
	}
	return radius
}

// P is the smallest alpha for which Radius is at most distance.
func (s Sample) P(distance float64) float64 {
	smallest := 1.0
	if distance <= 0 {
		return smallest
	}
	square := distance * distance
	for _, p := range priors() {
		r := p.precision / (s.N + p.precision)
		martingale := math.Sqrt(r) * math.Pow((s.Variance+square)/(s.Variance+r*square), s.N/2)
		smallest = min(smallest, 1/(p.weight*martingale))
	}
	return smallest
}
