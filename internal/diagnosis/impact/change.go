package impact

import (
	"math"
	"slices"
)

// This file has the only two tests that compare counts with their usual level.

const (
	lastingSteps = 3    // that a change must cover, so that an election or a restart is none
	quietSteps   = 4    // without a failure, after which it has stopped
	riseFactor   = 2    // by which a count must exceed its usual level to have risen
	fallShare    = 0.15 // of its usual level, which a count must lack to have fallen; with less missing, it is back
	usersMin     = 3    // affected users that an incident needs
)

// rise is like span, for counts that are clearly above their usual level.
func rise(c counts, usual float64, lasting bool) (steps int) {
	steps = span(c, riseFactor*usual, lasting)
	high := c.last(min(steps, recentSteps))
	if expected := usual * float64(len(high)); high.sum() <= riseFactor*expected+3*math.Sqrt(expected) {
		return 0
	}
	return steps
}

// span returns for how many steps the counts have been above a floor, or 0. A lasting span covers three steps, over
// more than 10 s.
func span(c counts, floor float64, lasting bool) (steps int) {
	recent := c.last(recentSteps)
	if !lasting {
		recent = c.last(quietSteps)
	}
	var ages []int // of the high steps, the oldest first
	for i, n := range recent {
		if n > floor {
			ages = append(ages, len(recent)-i)
		}
	}
	if len(ages) == 0 {
		return 0
	}
	steps, newest := ages[0], ages[len(ages)-1]
	if lasting && (len(ages) < lastingSteps || steps-newest < lastingSteps || newest > lastingSteps) {
		return 0
	}
	for steps < len(c) && c[len(c)-steps-1] > floor {
		steps++
	}
	return steps
}

// fall returns for how many steps the counts have been clearly below the usual count, or 0. spread is how far
// one count usually is from that; random arrivals have the square root.
func fall(c counts, usual, spread float64) (steps int) {
	for steps = len(c); steps >= lastingSteps; steps-- {
		low := c.last(steps)
		if slices.Max(low) <= (1-fallShare)*usual && usual-low.mean() > zMin*max(math.Sqrt(usual), spread)/math.Sqrt(float64(steps)) {
			return steps
		}
	}
	return 0
}
