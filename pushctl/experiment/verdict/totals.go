package verdict

import (
	"math"
	"slices"
)

// Shares of the owed messages by which the totals of two shadows can differ.
const (
	equalShare  = 0.005 // a smaller difference is none, unless it is steady
	clearShare  = 0.01  // a difference of this size needs no further evidence
	steadyShare = 0.001 // the smallest difference that counts if nearly every window shows it
)

const (
	messagesMin   = 100 // that clients must be owed before totals are equal
	differenceMin = 10  // messages
	// steadyScore is the sum of the differences over the root of their squares. Chance exceeds 4 with a
	// probability below exp(-8), whatever the sizes of the windows (Hoeffding).
	steadyScore = 4
	// clearRatio is how many times the windows in one direction must outweigh the windows in the other.
	clearRatio = 3
	// arrivalSeconds is how long the messages of a window get to arrive before the window counts.
	arrivalSeconds = 4
)

// tally adds up a metric of two shadows that had the same input.
type tally struct {
	control, treatment float64
	owed               float64   // the larger denominator
	differences        []float64 // of each window
}

func (c *comparison) tally(phase Phase) (t tally) {
	var controlOwed, treatmentOwed float64
	for _, pair := range c.in.Pairs {
		window := pair.Control
		end := c.in.Pairs[len(c.in.Pairs)-1].Control.To
		// The count of a second includes the messages up to the next second.
		overlaps := func(s Span) bool { return s.From < window.To+1 && s.To >= window.From }
		if pair.Phase != phase || window.To > end-arrivalSeconds || slices.ContainsFunc(c.in.Exclude, overlaps) {
			continue
		}
		control, _ := sums(c.Control, window, nil)
		treatment, _ := sums(c.Shadow, window, nil)
		t.control += control.Num
		t.treatment += treatment.Num
		controlOwed += control.Den
		treatmentOwed += treatment.Den
		t.differences = append(t.differences, treatment.Num-control.Num)
	}
	t.owed = max(controlOwed, treatmentOwed)
	return t
}

// totals compares exact totals, so every message has the same weight, whether it came alone or in a burst.
func (c *comparison) totals(phase Phase) Effect {
	t := c.tally(phase)
	e := Effect{Metric: c.Metric, Result: NoEvidence, P: 1, Why: "the clients received too few messages"}
	if len(t.differences) < 2 {
		e.Why = TooFewWindows
		return e
	}
	if t.owed == 0 {
		return e
	}
	difference := t.treatment - t.control
	allowance := c.Unlike*t.control + c.in.Unshared*t.owed
	e.Windows, e.Owed, e.Difference = len(t.differences), t.owed, difference
	e.Control, e.Treatment, e.Change = t.control/t.owed, t.treatment/t.owed, difference/t.owed
	e.Low, e.High = e.Change, e.Change
	e.Threshold = equalShare + allowance/t.owed
	e.Detectable = clearShare + allowance/t.owed
	switch {
	case t.clear(allowance, c.Stalls), t.steady(allowance, steadyScore):
		e.P, e.Why, e.Result = 0, "", c.direction(difference)
	case t.owed < messagesMin:
	case c.in.Unshared > clearShare:
		e.Why = "this machine left out different connections on the two shadows"
	case math.Abs(e.Change) >= e.Threshold:
		e.Why = ""
	case t.steady(allowance, steadyScore-1):
		e.Why = "a small, steady difference is still possible"
	default:
		e.Why = c.blindSpot()
		if e.Why == "" {
			e.Result = Equal
		}
	}
	return e
}

// exceeds reports whether a difference is at least a share of the owed messages.
func (t *tally) exceeds(difference, share float64) bool {
	return difference >= max(share*t.owed, differenceMin)
}

// steady reports whether nearly every window agrees on a difference; see steadyScore.
func (t *tally) steady(allowance, score float64) bool {
	squares := 0.0
	for _, d := range t.differences {
		squares += d * d
	}
	net := math.Abs(t.treatment - t.control)
	return t.exceeds(net-allowance, steadyShare) && net >= score*math.Sqrt(squares)
}

// clear reports whether a difference is large even without its largest windows, which may be stalls of the machine.
func (t *tally) clear(allowance float64, stalls int) bool {
	sign := math.Copysign(1, t.treatment-t.control)
	var with []float64
	var rest, against float64
	for _, d := range t.differences {
		if d*sign > 0 {
			with = append(with, d*sign)
		} else {
			against -= d * sign
		}
	}
	slices.Sort(with)
	for _, d := range with[:max(len(with)-stalls, 0)] {
		rest += d
	}
	return t.exceeds(rest-against-allowance, clearShare) && rest >= clearRatio*against
}
