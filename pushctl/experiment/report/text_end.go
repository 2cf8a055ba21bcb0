package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// ending is what followed: an early stop, what was put back, the result.
func (r *Report) ending(st table.Style) []string {
	var out []string
	add := func(m table.Mark, s string) {
		for _, l := range table.Wrap(s, "  ", table.Columns) {
			out = append(out, st.Apply(m, l))
		}
	}
	if s := excluded(r.Excluded); s != "" {
		add(table.Plain, s)
	}
	for _, n := range slices.Concat(r.Notes, r.Check.Warnings()) {
		add(table.Warn, table.Safe(n))
	}
	if r.Stopped != nil {
		add(table.Warn, fmt.Sprintf("stopped after %s (%s): %s", length(r.Stopped.At), table.Safe(r.Stopped.Reason), table.Safe(r.Stopped.Detail)))
	}
	for _, k := range r.Restored {
		if k.Failed != "" {
			add(table.Bad, table.Safe("NOT RESTORED: "+k.Name+" on "+r.To.Name+": "+k.Failed))
		}
	}
	if r.Result != "" {
		add(lookOf(r.Result).mark, table.Safe(r.conclusion()))
	}
	return out
}

// excluded sums up the seconds that do not count, by why.
func excluded(spans []verdict.Span) string {
	seconds := map[string]float64{}
	for _, s := range spans {
		seconds[table.Safe(s.Why)] += s.To - s.From
	}
	var parts []string
	for _, why := range slices.Sorted(maps.Keys(seconds)) {
		parts = append(parts, length(seconds[why])+" "+why)
	}
	if len(parts) == 0 {
		return ""
	}
	return "not counted: " + strings.Join(parts, ", ")
}

// replayed are the driver's books in a line: read = replayed + dropped + pending.
func replayed(c *drive.Counts, verb string) string {
	read, done, waits := drive.Sum(c.Read), drive.Sum(c.Replayed), drive.Sum(c.Pending)
	why := map[string]uint64{}
	for _, by := range c.Dropped {
		for reason, n := range by {
			why[reason] += n
		}
	}
	s := fmt.Sprintf("%s %s of %s records", verb, units.Count(done), units.Count(read))
	if lost := drive.Sum(why); lost > 0 {
		s += ", dropped " + units.Count(lost) + " (" + most(why) + ")"
	}
	if waits > 0 {
		s += ", pending " + units.Count(waits)
	}
	if c.LateP99 > 0 {
		s += ", late p99 " + units.Seconds(c.LateP99)
	}
	if c.Failed > 0 {
		s += ", refused by the shadow " + units.Count(c.Failed)
	}
	if c.Lost > 0 {
		s += ", closed by the shadow " + units.Count(c.Lost)
	}
	return s
}

// reasonsMax is how many reasons of drops a line names.
const reasonsMax = 4

// most lists counts by name, the largest first.
func most(counts map[string]uint64) string {
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Compare(a, b))
	})
	var parts []string
	for i, n := range names {
		if counts[n] == 0 {
			break
		}
		if i == reasonsMax {
			parts = append(parts, "…")
			break
		}
		parts = append(parts, table.Safe(n)+" "+units.Count(counts[n]))
	}
	return strings.Join(parts, ", ")
}

// sweepMetrics is how many metrics a row of a sweep shows.
const sweepMetrics = 4

// sweepLines are the trials of a sweep, one in a row, and what the best did.
func (r *Report) sweepLines(width int, st table.Style) []string {
	shown := r.sweepShown()
	g := table.Grid{Columns: []table.Column{{Head: "tried"}}}
	for i, k := range shown {
		g.Columns = append(g.Columns, table.Column{Head: table.Safe(r.Trials[0].Verdict.Effects[k].Metric.Title), Right: true, Spare: i >= 2})
	}
	g.Columns = append(g.Columns, table.Column{Head: "verdict"})
	best := r.Best()
	for i := range r.Trials {
		t := &r.Trials[i]
		row := []table.Text{{S: table.Safe(t.Name)}}
		if i == best {
			row[0].Mark = table.Strong
		}
		for _, k := range shown {
			cell := table.Text{S: units.Dash}
			if k < len(t.Verdict.Effects) && t.Verdict.Effects[k].Windows > 1 {
				e := &t.Verdict.Effects[k]
				cell = table.Text{S: e.Signed(e.Change) + look(e).sign, Mark: look(e).mark}
			}
			row = append(row, cell)
		}
		g.Rows = append(g.Rows, append(row, table.Text{S: table.Safe(trialResult(&t.Verdict)), Mark: lookOf(t.Verdict.Result).mark}))
	}
	return append(g.Lines(width, st), st.Apply(table.Faint, "✓ better  ✗ worse  = equal  ? unsure"))
}

// sweepShown are the metrics to show, those that differ in any trial first.
func (r *Report) sweepShown() []int {
	var differ, rest []int
	for k, e := range r.Trials[0].Verdict.Effects {
		known, found := false, false
		for i := range r.Trials {
			if v := r.Trials[i].Verdict.Effects; k < len(v) && v[k].Windows > 1 {
				known = true
				found = found || v[k].Result == verdict.Better || v[k].Result == verdict.Worse
			}
		}
		switch {
		case !known || e.Metric.Watch:
		case found:
			differ = append(differ, k)
		default:
			rest = append(rest, k)
		}
	}
	byRank := func(a, b int) int {
		effects := r.Trials[0].Verdict.Effects
		return rank(&effects[a].Metric) - rank(&effects[b].Metric)
	}
	slices.SortStableFunc(differ, byRank)
	slices.SortStableFunc(rest, byRank)
	shown := append(differ, rest...)
	return shown[:min(len(shown), sweepMetrics)]
}
