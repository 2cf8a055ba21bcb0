package verdict

import (
	"cmp"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/pushctl/stats"
)

// unbounded stands for an infinite limit of an interval, which JSON cannot express.
const unbounded = 1e9

// independentMin limits the correction for correlated pairs, so that a drifting machine cannot hide a huge effect.
// With so few values, an effect must exceed about six standard deviations.
const independentMin = 8

// Judge evaluates the trials of an experiment. It may be called as often as new pairs arrive: Alpha covers all
// calls, all metrics and all trials together.
func Judge(trials ...Input) []Verdict {
	weights := 0.0
	for _, in := range trials {
		for _, s := range in.Series {
			weights += s.weight()
		}
	}
	verdicts := make([]Verdict, len(trials))
	for i := range trials {
		verdicts[i] = judge(&trials[i], weights)
	}
	return verdicts
}

func (m *Metric) weight() float64 { return cmp.Or(m.Weight, 1) }

func judge(in *Input, weights float64) Verdict {
	queues := in.settling()
	v := Verdict{Effects: []Effect{}, Settled: queues.settled}
	for _, span := range in.Exclude {
		v.Excluded += span.To - span.From
	}
	for i := range in.Series {
		c := comparison{Series: &in.Series[i], in: in, queues: queues, share: in.Series[i].weight() / weights}
		e, _ := c.effect(PhaseAB)
		same, sample := c.effect(PhaseAA)
		if same.Windows > 1 {
			v.AA = append(v.AA, same)
		}
		if sample.N > 1 {
			e.Noise = c.natural(2 * sample.Error())
		}
		v.Effects = append(v.Effects, e)
	}
	v.conclude(in)
	v.Certain = v.certain(in, queues)
	return v
}

// comparison evaluates one metric.
type comparison struct {
	*Series
	in     *Input
	queues settling
	share  float64 // of Alpha
}

// paired holds a value of each arm for every usable pair. Values of relative metrics are logarithms, so the
// mean difference is exactly the change between the two means.
type paired struct {
	control, treatment, production, differences []float64
	denominators                                []float64 // of the control, per second
}

func (c *comparison) collect(phase Phase) (p paired) {
	for _, pair := range c.in.Pairs {
		waits := c.Level && c.in.Method != Alternating && pair.Control.From < c.queues.levelsFrom
		if pair.Phase != phase || waits {
			continue
		}
		control, denominator := c.value(c.Control, pair.Control)
		treatment, own := c.value(c.Shadow, pair.Treatment)
		if c.PerOffered && c.in.Method != Alternating {
			treatment += math.Log(own / denominator)
		}
		if !finite(control) || !finite(treatment) {
			continue
		}
		p.control = append(p.control, control)
		p.treatment = append(p.treatment, treatment)
		p.differences = append(p.differences, treatment-control)
		p.denominators = append(p.denominators, denominator)
		production, _ := c.value(c.Production, pair.Control)
		if finite(production) {
			p.production = append(p.production, production)
		}
	}
	return p
}

// value is the metric in a window, on the scale of paired. It is not finite if it is unknown.
func (c *comparison) value(points []Point, window Span) (value, denominator float64) {
	if c.in.Method == Alternating {
		window.From += c.Lag
	}
	numerator, denominator := means(points, window, c.in.Exclude)
	if !c.Gauge {
		numerator /= denominator
	}
	if c.Absolute {
		return numerator, denominator
	}
	return math.Log(numerator), denominator
}

// means averages the points in a window. The results are NaN if it has none.
func means(points []Point, window Span, exclude []Span) (num, den float64) {
	sum, n := sums(points, window, exclude)
	return sum.Num / n, sum.Den / n
}

// sums adds up the n known points in a window.
func sums(points []Point, window Span, exclude []Span) (sum Point, n float64) {
	first, _ := slices.BinarySearchFunc(points, window.From, func(p Point, at float64) int { return cmp.Compare(p.At, at) })
	for _, p := range points[first:] {
		if p.At >= window.To {
			break
		}
		excluded := slices.ContainsFunc(exclude, func(s Span) bool { return p.At >= s.From && p.At < s.To })
		if finite(p.Num) && finite(p.Den) && !excluded {
			sum.Num += p.Num
			sum.Den += p.Den
			n++
		}
	}
	return sum, n
}

func finite(v float64) bool { return math.Abs(v) < 1e100 }

func (c *comparison) effect(phase Phase) (Effect, stats.Sample) {
	e := Effect{Metric: c.Metric, Result: NoEvidence, P: 1}
	if c.in.Method == QueuesOnly && !c.Exact {
		e.Why = "not compared, because the shadows are not alike"
		return e, stats.Sample{}
	}
	if c.Messages && c.in.Method != Alternating {
		return c.totals(phase), stats.Sample{}
	}
	p := c.collect(phase)
	e.Windows = len(p.differences)
	if e.Windows < 2 {
		e.Why = TooFewWindows
		return e, stats.Sample{}
	}
	e.Control, e.Treatment, e.Production = c.level(p.control), c.level(p.treatment), c.level(p.production)

	// The random order makes alternating pairs independent. In an exact metric, a slow change is the effect itself.
	sample := stats.Independent(p.differences)
	if c.in.Method != Alternating && !c.Exact {
		sample = stats.Serial(p.differences)
		sample.N = max(sample.N, min(float64(e.Windows), independentMin))
	}
	radius := sample.Radius(Alpha * c.share)
	bias := c.bias(e.Control, stats.Mean(p.denominators))
	e.Change, e.Low, e.High = c.natural(sample.Mean), c.natural(sample.Mean-radius), c.natural(sample.Mean+radius)
	e.P = min(1, sample.P(math.Abs(sample.Mean)-bias)/c.share)
	e.Threshold = max(c.least(e.Control), c.natural(bias))
	if finite(radius) {
		const ninetyPercent = 1.28 // quantile of the normal distribution
		e.Detectable = max(e.Threshold, c.natural(bias+radius+ninetyPercent*sample.Error()))
	}
	c.classify(&e)
	return e, sample
}

func (c *comparison) classify(e *Effect) {
	switch {
	case e.P <= Alpha && math.Abs(e.Change) >= c.least(e.Control):
		e.Result = c.direction(e.Change)
	case e.Low <= -e.Threshold || e.High >= e.Threshold || e.Detectable == 0:
	default:
		e.Why = c.blindSpot()
		if e.Why == "" {
			e.Result = Equal
		}
	}
}

// direction says whether a change is for the better.
func (m *Metric) direction(change float64) Result {
	if (change > 0) == (m.Better > 0) {
		return Better
	}
	return Worse
}

// blindSpot says why arms that measure the same may still differ, or returns "".
func (c *comparison) blindSpot() string {
	queues := c.Level || c.Exact
	switch {
	case queues && c.in.Method == Alternating && c.in.QueueKnob:
		return "queues carry over between the windows of one shadow"
	case c.Messages && c.in.RefusesMore:
		return "the tried shadow refuses some publishes that the control accepts"
	case c.Messages && c.in.LostConns > clearShare:
		return "the shadow closed connections, which then miss the windows of both arms"
	case c.Exact && c.in.QueueKnob && c.queues.missed:
		return "production has slow clients, but the sample has none"
	case (c.Level || c.Exact && c.in.QueueKnob) && !c.queues.settled:
		return "equal so far, but the queues have not settled"
	}
	return ""
}

// level is the arithmetic mean of an absolute metric, and the geometric mean of a relative metric.
func (c *comparison) level(values []float64) float64 {
	switch {
	case len(values) == 0:
		return 0
	case c.Absolute:
		return stats.Mean(values)
	}
	return math.Exp(stats.Mean(values))
}

// bias is the lasting difference that two identical shadows can show, on the scale of paired.
func (c *comparison) bias(control, denominator float64) float64 {
	if c.in.Method == Alternating {
		return 0
	}
	slack := c.Slack
	if !c.Gauge {
		slack /= denominator
	}
	if c.Absolute {
		return c.Unlike*control + slack
	}
	return math.Log1p(c.Unlike + slack/control)
}

// natural converts a difference to a relative change, or leaves it in the metric's unit.
func (c *comparison) natural(difference float64) float64 {
	if c.Absolute {
		return min(max(difference, -unbounded), unbounded)
	}
	return min(math.Expm1(difference), unbounded)
}

// least is the smallest change that matters, at the control's level.
func (m *Metric) least(control float64) float64 {
	if m.Absolute {
		return m.Min
	}
	return max(m.Min, m.Floor/control)
}
