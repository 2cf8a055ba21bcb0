package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// Finish fills Result and Why in from the trials. Without any they stay empty.
// What was stopped early cannot pass: the rest of its time might have told
// otherwise.
func (r *Report) Finish() {
	switch len(r.Trials) {
	case 0:
		return
	case 1:
		r.Result, r.Why = r.Trials[0].Verdict.Result, r.Trials[0].Verdict.Why
	default:
		r.Result, r.Why = r.sweep()
	}
	if r.Stopped != nil && r.Result == verdict.Pass {
		r.Result, r.Why = verdict.Inconclusive, "the experiment was stopped early ("+r.Stopped.Reason+"); result so far: "+r.Why
	}
}

// sweep is the result of several trials: pass if a value is better and not
// worse, which the sentence names.
func (r *Report) sweep() (verdict.Result, string) {
	if best := r.Best(); best >= 0 {
		t := &r.Trials[best]
		return verdict.Pass, t.Name + ": " + t.Verdict.Why
	}
	n := map[verdict.Result]int{}
	var why []string
	for i := range r.Trials {
		t := &r.Trials[i]
		n[t.Verdict.Result]++
		if t.Verdict.Result == verdict.Fail {
			what, _, _ := strings.Cut(t.Verdict.Why, ";")
			why = append(why, t.Name+": "+what)
		}
	}
	switch {
	case n[verdict.Fail] == len(r.Trials):
		return verdict.Fail, "every value is worse in something; " + strings.Join(why, "; ")
	case n[verdict.Pass] == len(r.Trials):
		return verdict.Pass, fmt.Sprintf("all %d values perform the same as the control", len(r.Trials))
	case len(why) > 0:
		return verdict.Inconclusive, "no value is better without a cost; " + strings.Join(why, "; ")
	}
	return verdict.Inconclusive, "no value differs measurably from the control; " + r.Trials[0].Verdict.Why
}

// Best is the trial of a sweep that improves most, by the first metric in
// which any is better, of those that are worse in nothing; -1 if there is none.
func (r *Report) Best() int {
	best, metric, most := -1, math.MaxInt, 0.0
	for i := range r.Trials {
		v := &r.Trials[i].Verdict
		if v.Result != verdict.Pass {
			continue
		}
		for k, e := range v.Effects {
			if e.Result != verdict.Better || e.Metric.Watch {
				continue
			}
			if k < metric || k == metric && math.Abs(e.Change) > most {
				best, metric, most = i, k, math.Abs(e.Change)
			}
			break
		}
	}
	return best
}

// Recommended is the trial to roll out, or nil. A trade-off between costs qualifies, because only the operator can
// weigh it. Harm to clients is never a trade-off.
func (r *Report) Recommended() *Trial {
	best := r.Best()
	if len(r.Trials) == 1 && (r.Result == verdict.Pass || r.isTradeOff()) {
		best = 0
	}
	if best < 0 || r.Stopped != nil || !slices.ContainsFunc(r.Trials[best].Set, func(k Knob) bool { return k.Value != k.Before }) {
		return nil
	}
	return &r.Trials[best]
}

func (r *Report) isTradeOff() bool { return len(r.Trials) == 1 && r.Trials[0].Verdict.TradeOff }

// conclusion is the result in one sentence.
func (r *Report) conclusion() string {
	heading := strings.ToUpper(string(r.Result))
	if r.isTradeOff() {
		heading = "TRADE-OFF"
	}
	text := heading + " after " + length(r.length("aa")+r.length("ab")) + ": " + r.Why
	unexercised := slices.ContainsFunc(r.Trials, func(t Trial) bool { return t.Verdict.Unexercised })
	if r.Result == verdict.Inconclusive && r.Stopped == nil && r.Settings.Method != "" && !unexercised {
		text += "; try a longer --for"
		if r.Settings.Sample < 100 {
			text += " or a larger --sample"
		}
	}
	return text
}

// trialResult is the word for a trial of a sweep.
func trialResult(v *verdict.Verdict) string {
	if v.TradeOff {
		return "trade-off"
	}
	return string(v.Result)
}
