package verdict

import (
	"fmt"
	"slices"
	"strings"
)

// conclude derives the result from the effects.
func (v *Verdict) conclude(method Method) {
	for _, e := range v.AA {
		if e.decides() && (e.Result == Better || e.Result == Worse) {
			v.Result = Inconclusive
			v.Why = fmt.Sprintf("%s differs by %s even with identical settings, so these machines are not comparable",
				e.Metric.Title, e.Signed(e.Change))
			return
		}
	}
	v.AAClean = len(v.AA) > 0
	better, worse, equal, unsure := v.with(Better), v.with(Worse), v.with(Equal), v.with(NoEvidence)
	switch {
	case len(worse) > 0 && len(better) > 0:
		v.Result, v.TradeOff, v.Why = Fail, true, tradeOff(better, worse)
	case len(worse) > 0:
		v.Result, v.Why = Fail, "worse in "+changes(worse)
	case len(better) > 0:
		v.Result, v.Why = Pass, "better in "+changes(better)+", worse in none"
		if len(unsure) > 0 {
			v.Why += "; unsure about " + titles(unsure)
		}
	case len(unsure) > 0:
		v.Result, v.Why = Inconclusive, "no difference was found, but one is still possible in "+titles(unsure)
	case len(equal) > 0 && method == QueuesOnly:
		v.Result, v.Why = Pass, "no relevant difference in "+titles(equal)
	case len(equal) > 0:
		v.Result, v.Why = Pass, fmt.Sprintf("no relevant difference in any of the %d metrics", len(equal))
	default:
		v.Result, v.Why = Inconclusive, "no metric was measured in enough windows of both A and B"
	}
}

// certain reports whether the result is established. A pass must rule out harm in every metric.
func (v *Verdict) certain(elapsed float64) bool {
	unsure := v.with(NoEvidence)
	complete := v.Settled && elapsed >= fillSeconds
	switch v.Result {
	case Fail:
		return elapsed >= decideSeconds || complete && len(unsure) == 0
	case Pass:
		return complete && !slices.ContainsFunc(unsure, (*Effect).mayBeWorse)
	}
	return false
}

func (e *Effect) mayBeWorse() bool {
	if e.Metric.Better > 0 {
		return e.Why != "" || e.Low <= -e.Threshold
	}
	return e.Why != "" || e.High >= e.Threshold
}

// decides reports whether the metric was measured and affects the result.
func (e *Effect) decides() bool { return !e.Metric.Watch && e.Windows > 1 }

// with lists the deciding effects that have a result.
func (v *Verdict) with(r Result) (effects []*Effect) {
	for i := range v.Effects {
		e := &v.Effects[i]
		if e.decides() && e.Result == r {
			effects = append(effects, e)
		}
	}
	return effects
}

// tradeOff explains the most common trade-off in words, and lists the metrics of any other.
func tradeOff(better, worse []*Effect) string {
	if len(better) == 1 && len(worse) == 1 && better[0].Metric.Name == QueueWait && worse[0].Metric.Name == Drops {
		return "slow clients get fresher messages, and lose more of them"
	}
	return "better in " + changes(better) + ", but worse in " + changes(worse)
}

func changes(effects []*Effect) string {
	var parts []string
	for _, e := range effects {
		parts = append(parts, e.Metric.Title+" ("+e.Signed(e.Change)+")")
	}
	return strings.Join(parts, ", ")
}

func titles(effects []*Effect) string {
	var parts []string
	for _, e := range effects {
		parts = append(parts, e.Metric.Title)
	}
	return strings.Join(parts, ", ")
}
