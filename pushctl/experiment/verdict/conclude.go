package verdict

import (
	"fmt"
	"strings"
)

// conclude judges the whole by its effects.
func (v *Verdict) conclude() {
	for _, e := range v.AA {
		v.AAClean = v.AAClean || e.decides() && e.Windows > 1
	}
	for _, e := range v.AA {
		if e.decides() && (e.Result == Better || e.Result == Worse) {
			v.AAClean = false
			v.Result = Inconclusive
			v.Why = fmt.Sprintf("%s differs by %s even with identical settings, so these machines are not comparable",
				e.Metric.Title, e.Signed(e.Change))
			return
		}
	}
	better, worse, equal, measured := v.named(Better), v.named(Worse), v.named(Equal), 0
	for _, e := range v.Effects {
		if e.decides() && e.Windows > 1 {
			measured++
		}
	}
	switch {
	case measured == 0:
		v.Result, v.Why = Inconclusive, "no metric was measured in enough windows of both A and B: "+v.reason()
	case len(worse) > 0:
		v.Result, v.Why = Fail, "worse in "+list(worse)
		if len(better) > 0 {
			v.Why += ", better in " + list(better)
		}
	case len(better) > 0:
		v.Result, v.Why = Pass, "better in "+list(better)+", worse in none"
	case len(equal) == measured:
		v.Result, v.Why = Pass, fmt.Sprintf("no significant difference in any of the %d metrics", measured)
	case len(v.suspected()) > 0:
		v.Result, v.Why = Inconclusive, "a difference in "+list(v.suspected())+" is possible, but not confirmed: run the experiment for longer"
	default:
		v.Result, v.Why = Inconclusive, "no difference was found, but the data cannot rule out a relevant difference"
	}
	if seen := v.Smallest(); seen != "" {
		v.Why += "; the smallest detectable change is " + seen
	}
	if !v.AAClean && measured > 0 {
		v.Why += "; there was no A/A phase, so the machines are assumed to be identical"
	}
}

// decides tells whether the metric has a say.
func (e *Effect) decides() bool { return !e.Metric.Watch }

// named lists the deciding metrics with a result, and how much they changed.
func (v *Verdict) named(r Result) []string {
	var out []string
	for i := range v.Effects {
		if e := &v.Effects[i]; e.decides() && e.Result == r {
			out = append(out, e.Metric.Title+" ("+e.Signed(e.Change)+")")
		}
	}
	return out
}

// suspected lists the metrics whose own interval excludes zero, but which are not significant among all metrics.
func (v *Verdict) suspected() (names []string) {
	for i := range v.Effects {
		if e := &v.Effects[i]; e.decides() && e.Result != Equal && (e.Low > 0 || e.High < 0) {
			names = append(names, e.Metric.Title+" ("+e.Signed(e.Change)+")")
		}
	}
	return names
}

func list(names []string) string { return strings.Join(names, ", ") }

// reason is the first that an effect has for saying nothing.
func (v *Verdict) reason() string {
	for _, e := range v.Effects {
		if e.Why != "" {
			return e.Why
		}
	}
	return "no metrics"
}

// Smallest names the smallest change of the first metric that would have been
// found, "" if that is not known.
func (v *Verdict) Smallest() string {
	for i := range v.Effects {
		e := &v.Effects[i]
		if e.decides() && e.Detectable > 0 {
			return strings.TrimPrefix(e.Signed(e.Detectable), "+") + " in " + e.Metric.Title
		}
	}
	return ""
}
