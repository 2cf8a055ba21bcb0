// Package chance has the test by which incidents and rollouts compare two shares. A difference counts only if it is
// both large and beyond chance, so neither a few users nor a great many can raise an alarm by their number alone.
package chance

import "math"

// Share is a part of some users or requests. Both numbers may be estimates.
type Share struct {
	Part float64 `json:"part"`
	Of   float64 `json:"of"`
}

// Ratio returns the share as a number from 0 to 1. It is 0 for an empty share.
func (s Share) Ratio() float64 {
	if s.Of <= 0 {
		return 0
	}
	return min(1, max(0, s.Part/s.Of))
}

// Plus returns the share of both populations together.
func (s Share) Plus(other Share) Share { return Share{s.Part + other.Part, s.Of + other.Of} }

// Past returns the reference for s if the same population usually has the given ratio. An average over time is
// worth more than one observation, but not much more, because it mostly observes the same users.
func (s Share) Past(ratio float64) Share {
	const observations = 8
	return Share{observations * ratio * s.Of, observations * s.Of}
}

// Z returns by how many standard deviations s lies above a reference, or 0 if it does not. It is the root of the
// G statistic of the two-by-two table.
func (s Share) Z(reference Share) float64 {
	if reference.Of <= 0 || s.Ratio() <= reference.Ratio() {
		return 0
	}
	return math.Sqrt(2 * max(0, s.Plus(reference).Entropy()-s.Entropy()-reference.Entropy()))
}

// Entropy returns the negative log-likelihood of the share under its own ratio.
func (s Share) Entropy() float64 {
	p := s.Ratio()
	if p == 0 || p == 1 {
		return 0
	}
	return -s.Of * (p*math.Log(p) + (1-p)*math.Log(1-p))
}

// Threshold says which differences count.
type Threshold struct {
	Excess float64 // the least difference between the ratios
	Z      float64 // the least result of Share.Z
}

// Exceeds reports whether s is clearly above a reference. Beside the threshold, that takes twice the odds.
func (s Share) Exceeds(reference Share, t Threshold) bool {
	p, q := s.Ratio(), reference.Ratio()
	return p-q >= t.Excess && p*(1-q) >= 2*q*(1-p) && s.Z(reference) >= t.Z
}
