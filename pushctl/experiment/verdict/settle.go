package verdict

import "slices"

// Times in seconds since the treatment began.
const (
	trendSeconds = 5.0  // the length of the two periods whose queues are compared
	fillSeconds  = 30.0 // for the socket buffers of slow clients to fill; levels count from then at the latest
	harmSeconds  = 20.0 // before harm to clients ends an experiment
	// decideSeconds is how long costs get to show a benefit once one is worse, or to show harm before a pass.
	decideSeconds = 60.0
)

// Queues grow if they gain more than a share plus a few messages from one period to the next.
const (
	growthShare    = 0.03
	growthMessages = 5
)

// settling describes the queues of the shadows.
type settling struct {
	elapsed    float64 // seconds since the treatment began
	levelsFrom float64 // the time from which Level metrics count
	measured   bool    // Level metrics have counted for some windows
	settled    bool    // at the end of the last pair
	missed     bool    // production has queues, but neither shadow ever had one
}

// settling chooses levelsFrom by looking only at earlier seconds, so the sequential test remains valid.
func (in *Input) settling() settling {
	var begin, end float64
	found := false
	for _, pair := range in.Pairs {
		if pair.Phase == PhaseAB && !found {
			begin, found = min(pair.Control.From, pair.Treatment.From), true
		}
		end = max(pair.Control.To, pair.Treatment.To)
	}
	if !found {
		return settling{}
	}
	s := settling{elapsed: end - begin, levelsFrom: begin + 2*trendSeconds}
	for s.levelsFrom < begin+fillSeconds && (in.growing(s.levelsFrom) || in.productionHasBacklog(s.levelsFrom)) {
		s.levelsFrom++
	}
	s.measured = end >= s.levelsFrom+2*trendSeconds
	s.settled = s.measured && !in.growing(end)
	hasQueue := func(p Point) bool { return p.Num > growthMessages }
	s.missed = in.productionHasBacklog(end) && !slices.ContainsFunc(in.Queued.Shadow, hasQueue) && !slices.ContainsFunc(in.Queued.Control, hasQueue)
	return s
}

// growing reports whether the queues of either shadow grew just before a time.
func (in *Input) growing(at float64) bool {
	for _, points := range [][]Point{in.Queued.Shadow, in.Queued.Control} {
		before, _ := means(points, Span{From: at - 2*trendSeconds, To: at - trendSeconds}, nil)
		after, _ := means(points, Span{From: at - trendSeconds, To: at}, nil)
		if after > before*(1+growthShare)+growthMessages {
			return true
		}
	}
	return false
}

// productionHasBacklog reports whether empty queues on a shadow may only mean that its socket buffers are not full yet.
func (in *Input) productionHasBacklog(at float64) bool {
	queued, _ := means(in.Queued.Production, Span{From: at - trendSeconds, To: at}, nil)
	return queued > growthMessages
}
