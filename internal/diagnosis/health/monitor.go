package health

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
)

// window is half the longest time over which rules compare counters.
const window = 10 * time.Second

// Monitor evaluates the node rules on successive samples of one node, and remembers when each
// problem began. The zero value is ready to use. It is not safe for concurrent use.
type Monitor struct {
	rules      []Rule
	since      map[string]time.Time
	older, old *pushdapi.Stats
	rates      outcomeRates
	history    impact.History
}

// Check replaces s.Problems, which holds the problems that the node detected by itself, with all
// its problems, the most serious first. It also completes s.Outcomes and s.Series. It keeps s, which must
// not change afterwards.
func (m *Monitor) Check(s *pushdapi.Stats) {
	if s.ClosingSeconds > 0 && s.ClosingSeconds < closingMax.Seconds() { // its parts are missing on purpose
		s.Problems, s.Checked = nil, true
		return
	}
	if m.rules == nil {
		m.rules = Rules()
	}
	if len(s.SilentLoop) == 0 && (m.old == nil || s.At.Sub(m.old.At) >= window) { // a silent loop's counters are missing
		m.older, m.old = m.old, s
	}
	before := m.older
	if before == nil {
		before = m.old
	}
	if before != nil && len(s.SilentLoop) == 0 {
		s.Outcomes = append(s.Outcomes, countedOutcomes(s, before)...)
		m.rates.fill(s)
	}
	m.history.Record(s)
	s.Problems = append(s.Problems, incidentProblems(s)...)
	since := map[string]time.Time{}
	s.Problems, s.Checked = evaluate(m.rules, s, before, func(r *Rule, p *pushdapi.Problem) bool {
		if r.OfImpact() {
			return true
		}
		if p.Since = m.since[p.Code]; p.Since.IsZero() {
			p.Since = s.At
		}
		since[p.Code] = p.Since
		return s.At.Sub(p.Since) >= r.Hold
	}), true
	m.since = since
}

// Evaluate returns the problems that a single sample shows, however long they have lasted.
func Evaluate(s *pushdapi.Stats) []pushdapi.Problem {
	return evaluate(Rules(), s, nil, func(*Rule, *pushdapi.Problem) bool { return true })
}

// Has reports whether a node has one of these problems.
func Has(s *pushdapi.Stats, codes ...string) bool {
	return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return slices.Contains(codes, p.Code) })
}

func evaluate(rules []Rule, s, before *pushdapi.Stats, report func(*Rule, *pushdapi.Problem) bool) (all []pushdapi.Problem) {
	for i := range rules {
		r := &rules[i]
		var p pushdapi.Problem
		if k := slices.IndexFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == r.Code }); k >= 0 {
			p = s.Problems[k]
		} else if r.node != nil {
			p.Message = r.node(s, before)
		}
		if p.Message == "" {
			continue
		}
		if r.cause != nil && r.cause(s) != "" {
			p.Message = r.cause(s) + "; " + p.Message
		}
		r.describe(&p)
		if report(r, &p) {
			all = append(all, p)
		}
	}
	for _, p := range s.Problems {
		if ruleOf(rules, p.Code) == nil { // of another release
			all = append(all, p)
		}
	}
	sortBySeverity(all, func(p *pushdapi.Problem) *pushdapi.Problem { return p })
	return all
}
