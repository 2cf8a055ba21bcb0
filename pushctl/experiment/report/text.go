package report

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// WriteText writes the summary without colours, within 80 columns.
func (r *Report) WriteText(w io.Writer) error {
	_, err := io.WriteString(w, strings.Join(r.Lines(table.Columns, table.Style{}), "\n")+"\n")
	return err
}

// Lines is the summary for a terminal: what was mirrored, what each phase
// shows, the effects and the result. A width of 0 is unbounded and shows
// production's figures too.
func (r *Report) Lines(width int, st table.Style) []string {
	out := []string{st.Apply(table.Strong, r.title())}
	out = append(out, r.mirrored()...)
	if s := r.tried(); s != "" {
		out = append(out, table.Wrap(s, "  ", table.Columns)...)
	}
	out = append(out, r.phaseLines()...)
	if len(r.Trials) > 1 {
		out = append(out, r.sweepLines(width, st)...)
	} else if len(r.Trials) == 1 {
		out = append(out, r.effectLines(&r.Trials[0].Verdict, width, st)...)
	}
	return slices.Concat(out, r.workLines(), r.ending(st))
}

func (r *Report) title() string {
	from := table.Safe(r.From.Name)
	if r.Settings.File != "" {
		from = table.Safe(r.Settings.File)
	}
	s := "tee of " + from + " on " + table.Safe(r.To.Name)
	if r.Control != nil {
		s += " and " + table.Safe(r.Control.Name)
	}
	return s + r.Begin.Local().Format(", 2006-01-02 15:04:05, ") + length(r.End.Sub(r.Begin).Seconds())
}

// mirrored says how much of production the shadow saw.
func (r *Report) mirrored() []string {
	var out []string
	if t := r.Tap; t != nil {
		n := t.Connections
		if d := r.Driver; d != nil {
			n = max(n, d.Open)
		}
		s := "mirrored " + units.Count(n)
		if r.From.Connections > 0 {
			s += " of " + units.Plural(max(n, r.From.Connections), "connection") // production was counted at the start
		} else {
			s += " connections"
		}
		out = append(out, s+fmt.Sprintf(" (%s of users), %s incomplete", percent(r.Settings.Sample), units.Count(t.Torn)))
	}
	if r.Driver != nil && (len(r.Trials) == 0 || incomplete(r.Driver)) {
		out = append(out, table.Wrap(replayed(r.Driver, "replayed"), "  ", table.Columns)...)
	}
	if r.Beside != nil && incomplete(r.Beside) {
		out = append(out, table.Wrap(replayed(r.Beside, "control: replayed"), "  ", table.Columns)...)
	}
	return out
}

func incomplete(c *drive.Counts) bool { return c.LeftOut()+c.Failed+c.Lost > 0 }

func percent(v float64) string {
	return strings.TrimRight(strings.TrimRight(fmt.Sprintf("%.2f", v), "0"), ".") + " %"
}

// tried names what the shadow was given.
func (r *Report) tried() string {
	var parts []string
	for i := range r.Trials {
		for _, k := range r.Trials[i].Set {
			s := table.Safe(k.Name + "=" + k.Value)
			if k.Before != "" && i == len(r.Trials)-1 {
				s += " (was " + table.Safe(k.Before) + ")"
			}
			parts = append(parts, s)
		}
	}
	switch {
	case len(parts) > 0:
		return "tried " + strings.Join(parts, ", ")
	case r.Control != nil && r.Control.Version != r.To.Version:
		return "tried " + table.Safe(r.To.Version) + " against " + table.Safe(r.Control.Version)
	case len(r.Trials) > 0:
		return "no knob was changed"
	}
	return ""
}

// phaseLines are what each of the two phases has to say.
func (r *Report) phaseLines() []string {
	var out []string
	if n := r.length("aa"); n > 0 {
		out = append(out, phaseLine("A/A", n, r.noise())...)
	}
	if n := r.length("ab"); n > 0 {
		out = append(out, phaseLine("A/B", n, r.cost())...)
	}
	return out
}

func phaseLine(name string, seconds float64, what string) []string {
	head := fmt.Sprintf("%s %-7s ", name, length(seconds))
	if what == "" {
		return []string{strings.TrimSpace(head)}
	}
	lines := table.Block(what, strings.Repeat(" ", table.Width(head)))
	lines[0] = head + strings.TrimSpace(lines[0])
	return lines
}

// length writes seconds as 8m, 1m30s or 1h20m.
func length(seconds float64) string {
	s := units.Cell(seconds)
	for _, zero := range []string{"00s", "0m"} {
		if rest, cut := strings.CutSuffix(s, zero); cut && (strings.HasSuffix(rest, "m") || strings.HasSuffix(rest, "h")) {
			return rest
		}
	}
	return s
}

// length sums the time of a phase.
func (r *Report) length(phase string) (n float64) {
	for _, s := range r.Stretches {
		if s.Phase == phase {
			n += s.To - s.From
		}
	}
	return n
}

// noise is what the A/A phase says this pair calls a difference.
func (r *Report) noise() string {
	if len(r.Trials) == 0 {
		return ""
	}
	var parts []string
	for _, e := range r.Trials[0].Verdict.Effects {
		if e.Noise > 0 && !e.Metric.Watch {
			parts = append(parts, table.Safe(e.Metric.Title)+" ±"+e.Size(e.Noise))
		}
	}
	if len(parts) == 0 {
		return "too short to measure the noise"
	}
	return "measured noise: " + strings.Join(parts, ", ")
}

// cost is what production paid.
func (r *Report) cost() string {
	var parts []string
	if c := r.Cost; c != nil {
		if c.Before.Seconds > 0 && c.Before.CPUMessage > 0 {
			e := verdict.Effect{}
			parts = append(parts, e.Signed(c.During.CPUMessage/c.Before.CPUMessage-1)+" cpu per message")
		}
		parts = append(parts, "mirroring "+units.Percent(c.TapCPU)+" of a core")
	}
	if t := r.Tap; t != nil {
		parts = append(parts, units.Count(drive.Sum(t.Dropped))+" records dropped")
	}
	if len(parts) == 0 || r.Settings.File != "" {
		return ""
	}
	return "production overhead: " + strings.Join(parts, ", ")
}

// effectLines are the table of a verdict. Unless width is 0, unsure metrics share one line, and metrics that only
// explain appear only if they differ.
func (r *Report) effectLines(v *verdict.Verdict, width int, st table.Style) []string {
	wide := width == 0
	g := table.Grid{Columns: []table.Column{{Head: ""}, {Head: "production", Right: true, Wide: true},
		{Head: "control", Right: true}, {Head: "tried", Right: true}, {Head: "change", Right: true, Wide: true},
		{Head: r.confidence(), Right: true, Wide: true}, {Head: "verdict"}, {Head: "detectable", Right: true, Wide: true}}}
	seen, why := measured(v.Effects)
	var unsure []string
	why = slices.DeleteFunc(why, func(line string) bool {
		title, early := strings.CutSuffix(line, ": "+verdict.TooFewWindows)
		if early && !wide {
			unsure = append(unsure, title)
		}
		return early && !wide
	})
	for _, e := range seen {
		differs := e.Result == verdict.Better || e.Result == verdict.Worse
		switch {
		case wide, differs, e.Metric.Messages, e.Result == verdict.Equal && !e.Metric.Watch:
			g.Rows = append(g.Rows, r.effectRow(e))
			if e.Why != "" && !e.Metric.Watch {
				why = append(why, e.Metric.Title+": "+e.Why)
			}
		case !e.Metric.Watch:
			unsure = append(unsure, e.Metric.Title)
		}
	}
	var out []string
	if len(g.Rows) > 0 {
		out = g.Lines(width, st)
	}
	notes := grouped(why)
	if len(unsure) > 0 {
		notes = append(notes, "unsure: "+strings.Join(unsure, ", ")+" (-o wide)")
	}
	for _, s := range notes {
		out = append(out, table.Wrap(table.Safe(s), "  ", table.Columns)...)
	}
	return out
}

// confidence is the level of the intervals.
func (r *Report) confidence() string {
	if r.Settings.Method == "" {
		return "95 %"
	}
	return percent(100 * (1 - r.Settings.Alpha))
}

// measured returns the effects that have enough windows, in the order of rank. silent explains the deciding effects
// that do not.
func measured(all []verdict.Effect) (seen []*verdict.Effect, silent []string) {
	for i := range all {
		e := &all[i]
		switch {
		case e.Windows > 1:
			seen = append(seen, e)
		case !e.Metric.Watch:
			silent = append(silent, e.Metric.Title+": "+e.Why)
		}
	}
	slices.SortStableFunc(seen, func(a, b *verdict.Effect) int { return rank(&a.Metric) - rank(&b.Metric) })
	return seen, silent
}

// rank puts what the clients received first, then their losses, the costs, and the metrics that only explain.
func rank(m *verdict.Metric) int {
	switch {
	case m.Messages && m.Better > 0:
		return 0
	case m.Messages:
		return 1
	case !m.Watch:
		return 2
	}
	return 3
}

func (r *Report) effectRow(e *verdict.Effect) []table.Text {
	seen := units.Dash
	if e.Detectable > 0 {
		seen = e.Size(e.Detectable)
	}
	name := table.Plain
	if e.Metric.Watch {
		name = table.Faint
	}
	level := func(v float64) table.Text { return table.Text{S: e.Metric.Value(v)} }
	production, interval := level(e.Production), e.Interval()
	if e.Owed > 0 {
		interval = "exact"
	}
	if e.Owed > 0 || rank(&e.Metric) == 0 || r.Settings.File != "" { // production's clients are not ours to ask
		production = table.Text{S: units.Dash}
	}
	return []table.Text{{S: table.Safe(e.Metric.Title), Mark: name}, production, level(e.Control), level(e.Treatment),
		{S: e.Signed(e.Change)}, {S: interval, Mark: table.Faint}, {S: word(e) + size(e), Mark: look(e).mark}, {S: seen, Mark: table.Faint}}
}

// size says by how much a metric is better or worse.
func size(e *verdict.Effect) string {
	switch {
	case e.Result != verdict.Better && e.Result != verdict.Worse:
		return ""
	case e.Result == verdict.Worse && e.Owed > 0 && e.Metric.Name != verdict.Timely:
		return ": " + units.Count(int64(math.Abs(e.Difference))) + " of " + units.Count(int64(e.Owed)) + " messages missing"
	}
	return ": " + e.Signed(e.Change)
}

// word is the result; in parentheses where it has no say.
func word(e *verdict.Effect) string {
	text := table.Safe(string(e.Result))
	if e.Result == verdict.NoEvidence {
		text = "unsure"
	}
	if e.Metric.Watch {
		return "(" + text + ")"
	}
	return text
}

// appearance is how a result looks on a terminal, and beside a change.
type appearance struct {
	mark table.Mark
	sign string
}

func lookOf(r verdict.Result) appearance {
	switch r {
	case verdict.Better, verdict.Pass:
		return appearance{table.Good, " ✓"}
	case verdict.Worse, verdict.Fail:
		return appearance{table.Bad, " ✗"}
	case verdict.Equal:
		return appearance{table.Plain, " ="}
	case verdict.Inconclusive:
		return appearance{table.Warn, " ?"}
	}
	return appearance{table.Plain, " ?"}
}

// look is that of an effect; what has no say stands back.
func look(e *verdict.Effect) appearance {
	a := lookOf(e.Result)
	if e.Metric.Watch {
		a.mark = table.Faint
	}
	return a
}

// grouped joins metrics that have the same to say: "a, b: not measured".
func grouped(lines []string) []string {
	var whys []string
	names := map[string][]string{}
	for _, l := range lines {
		name, why, _ := strings.Cut(l, ": ")
		if !slices.Contains(whys, why) {
			whys = append(whys, why)
		}
		names[why] = append(names[why], name)
	}
	for i, why := range whys {
		whys[i] = strings.Join(names[why], ", ") + ": " + why
	}
	return whys
}
