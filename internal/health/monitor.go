package health

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// window is half the longest time over which rules compare counters.
const window = 10 * time.Second

// Monitor evaluates the node rules on successive samples of one node, and remembers when each
// problem began. The zero value is ready to use. It is not safe for concurrent use.
type Monitor struct {
	rules      []Rule
	since      map[string]time.Time
	older, old *pushdapi.Stats
	trends     trends
	windows    int // that this process has added to trends
	rates      outcomeRates
	series     seriesRecorder
	rises      []rise
	reported   []pushdapi.Problem // in the last sample
	peaks      [2]int64           // of the connections, in the previous and the current peakPeriod
	losing     [2]int64           // see LosingPeak; since older, and since old
	peakSince  time.Time
	restored   bool // the trend began before this process, which has had no clients yet
}

const peakPeriod = 2 * time.Minute

func (m *Monitor) connectionsPeak(s *pushdapi.Stats) int64 {
	if s.At.Sub(m.peakSince) >= peakPeriod || s.State == "draining" {
		m.peaks, m.peakSince = [2]int64{m.peaks[1], 0}, s.At
	}
	m.peaks[1] = max(m.peaks[1], s.Connections.Total-s.Connections.Handshaking)
	return max(m.peaks[0], m.peaks[1])
}

// Restore takes the usual traffic from recorded samples, which are 10 s apart and the oldest first.
// It ignores a recording that ended long ago. Call it before Check.
func (m *Monitor) Restore(past []*pushdapi.Stats, now time.Time) {
	if len(past) == 0 || now.Sub(past[len(past)-1].At) > peakPeriod {
		return
	}
	for i, s := range past[1:] {
		// A restart resets the counters, and the last record of a process covers less than a window.
		if s.Totals.Published >= past[i].Totals.Published && s.At.Sub(past[i].At) > window*8/10 {
			m.trends = m.trends.with(trafficBetween(past[i], s))
		}
	}
	m.restored = true
}

// Check replaces s.Problems, which holds the problems that the node detected by itself, with all
// its problems, the most serious first. It also completes s.Outcomes. It keeps s, which must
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
		if m.old != nil {
			m.trends = m.trends.with(trafficBetween(m.old, s))
			m.windows++
		}
		m.older, m.old = m.old, s
		m.losing = [2]int64{m.losing[1], 0}
	}
	m.losing[1] = max(m.losing[1], s.Queued.Dropping, s.Queued.Abandoned)
	s.LosingPeak = max(m.losing[0], m.losing[1])
	before := m.older
	if before == nil {
		before = m.old
	}
	if before != nil && len(s.SilentLoop) == 0 {
		s.Outcomes = append(s.Outcomes, countedOutcomes(s, before)...)
		m.rates.fill(s)
	}
	s.ConnectionsPeak = m.connectionsPeak(s)
	m.restored = m.restored && s.ConnectionsPeak == 0 // a restart has moved the traffic to other nodes
	if s.State == "serving" && representative(s) && !m.restored {
		s.Problems = append(s.Problems, m.trends.problems(trafficBetween(m.old, s), nodeMin(s))...)
	}
	if m.old != nil && len(s.SilentLoop) == 0 {
		s.PastConnections = m.trends.connections(trafficBetween(m.old, s), m.windows)
	}
	m.compareSeries(s)
	since := map[string]time.Time{}
	s.Problems, s.Checked = evaluate(m.rules, s, before, func(r *Rule, p *pushdapi.Problem) bool {
		if p.Since = m.since[p.Code]; p.Since.IsZero() {
			p.Since = s.At
		}
		since[p.Code] = p.Since
		return s.At.Sub(p.Since) >= r.Hold
	}), true
	m.since, m.reported = since, s.Problems
}

func (m *Monitor) compareSeries(s *pushdapi.Stats) {
	stepped := m.series.record(s)
	s.Series = m.series.series
	if stepped {
		m.rises = historyOf(s).rises()
	}
	if rises := unreported(m.rises, m.reported); len(rises) > 0 && representative(s) {
		s.Problems = append(s.Problems, pushdapi.Problem{Code: problemFailuresRising, Message: rises[0].String()})
	}
}

// Problems returns the problems of a node, the most serious first. For a node of an earlier
// release, which does not evaluate the rules, it evaluates those that need no history.
func Problems(s *pushdapi.Stats) []pushdapi.Problem {
	if s.Checked {
		return s.Problems
	}
	return evaluate(Rules(), s, nil, func(*Rule, *pushdapi.Problem) bool { return true })
}

// Has reports whether a node has one of these problems.
func Has(s *pushdapi.Stats, codes ...string) bool {
	return slices.ContainsFunc(Problems(s), func(p pushdapi.Problem) bool { return slices.Contains(codes, p.Code) })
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
		if r.describe(&p); r.next != nil && before != nil {
			p.Next = r.next(s, before)
		}
		if report(r, &p) {
			all = append(all, p)
		}
	}
	for _, p := range s.Problems {
		if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Code == p.Code }) { // of another release
			all = append(all, p)
		}
	}
	sortBySeverity(all, func(p *pushdapi.Problem) *pushdapi.Problem { return p })
	return all
}
