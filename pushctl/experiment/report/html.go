package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/chart"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// WriteHTML writes the report as one page that needs nothing else.
func (r *Report) WriteHTML(w io.Writer) error {
	s := r.charts()
	s.Title = r.title()
	if r.Result != "" {
		s.Texts = append(s.Texts, chart.Text{S: r.conclusion(), Bad: r.Result == verdict.Fail})
	}
	for _, text := range r.ended() {
		s.Texts = append(s.Texts, chart.Text{S: text})
	}
	for i := range r.Trials {
		t := &r.Trials[i]
		title := strings.TrimPrefix(t.Name+": "+trialResult(&t.Verdict), ": ")
		if len(r.Trials) > 1 && i == r.Best() {
			title += ", best"
		}
		s.Results = append(s.Results, r.effectTable(title, t.Verdict.Effects))
	}
	if len(r.Trials) > 0 {
		s.Details = append(s.Details, r.effectTable("A/A: nothing changed", r.Trials[0].Verdict.AA))
	}
	s.Details = append(s.Details, chart.Table{Title: "Overhead on production", Rows: r.safety()}, r.replayTable(),
		r.excludedTable(), chart.Table{Title: "Settings", Rows: r.facts()})
	return s.WriteHTML(w)
}

func (r *Report) effectTable(title string, effects []verdict.Effect) chart.Table {
	t := chart.Table{Title: title, Head: []string{"", "production", "control", "tried", "change", r.confidence(), "verdict", "detectable", "p-value", "windows"}}
	seen, silent := measured(effects)
	for _, e := range seen {
		var row []string
		for _, cell := range r.effectRow(e) {
			row = append(row, cell.S)
		}
		p := chance(e.P)
		if e.Owed > 0 {
			p = units.Dash
		}
		t.Rows = append(t.Rows, append(row, p, units.Count(e.Windows)))
	}
	t.Notes = append(grouped(silent), "Verdicts in parentheses do not affect the result. The p-values are adjusted for testing all metrics together.")
	return t
}

// chance writes a probability.
func chance(p float64) string {
	if p < 0.001 {
		return "<0.001"
	}
	return fmt.Sprintf("%.3f", p)
}

func (r *Report) replayTable() chart.Table {
	t := chart.Table{Title: "Replayed traffic", Head: []string{"shadow", "record", "read", "replayed", "dropped", "why", "pending"}}
	add := func(side *Side, c *drive.Counts) {
		if side == nil || c == nil {
			return
		}
		for _, kind := range slices.Sorted(maps.Keys(c.Read)) {
			t.Rows = append(t.Rows, []string{side.Name, kind, units.Count(c.Read[kind]), units.Count(c.Replayed[kind]),
				units.Count(drive.Sum(c.Dropped[kind])), most(c.Dropped[kind]), units.Count(c.Pending[kind])})
		}
	}
	add(&r.To, r.Driver)
	add(r.Control, r.Beside)
	return t
}

func (r *Report) excludedTable() chart.Table {
	t := chart.Table{Title: "Excluded periods"}
	for _, s := range r.Excluded {
		t.Rows = append(t.Rows, []string{fmt.Sprintf("%.0f to %.0f s", s.From, s.To), s.Why})
	}
	return t
}

// facts are the settings and who took part.
func (r *Report) facts() [][]string {
	s := &r.Settings
	out := [][]string{{"began", r.Begin.Format("2006-01-02 15:04:05 MST") + ", " + length(r.End.Sub(r.Begin).Seconds()) + " in total"},
		{"production", r.From.words()}, {"shadow", r.To.words()}}
	if r.Control != nil {
		out = append(out, []string{"control", r.Control.words()})
	}
	add := func(name, text string) {
		if text != "" {
			out = append(out, []string{name, text})
		}
	}
	add("command", r.Command)
	add("pushctl", r.Program)
	add("tried", strings.TrimPrefix(r.tried(), "tried "))
	add("file", s.File)
	add("sample", percent(s.Sample)+" of users"+times(s.Amplify))
	add("redaction", s.Redact)
	if len(r.Trials) > 0 {
		add("A/A, A/B", length(r.length("aa"))+", "+length(r.length("ab"))+" in windows of "+length(s.Window)+
			", including "+length(s.Settle)+" to settle after each change")
		add("method", strings.ReplaceAll(string(s.Method), "_", " "))
		add("false alarms", "at most "+percent(100*s.Alpha)+" of experiments, over all metrics")
	}
	add("stops if", strings.Join(s.StopIf, " or "))
	return out
}

func times(n int) string {
	if n < 2 {
		return ""
	}
	return ", each " + units.Count(n) + " times"
}

func (s *Side) words() string {
	out := s.Name
	for _, part := range []string{s.Version, s.Go, s.Address} {
		if part != "" {
			out += " · " + part
		}
	}
	if s.Connections > 0 {
		out += " · " + units.Plural(s.Connections, "connection")
	}
	return out
}

// safety is what the tee cost production.
func (r *Report) safety() [][]string {
	var out [][]string
	if c := r.Cost; c != nil {
		if c.Before.Seconds > 0 {
			cpu, p99 := r.metric(verdict.CPUPerMessage), r.metric(verdict.DeliverP99)
			e := verdict.Effect{}
			if c.Before.CPUMessage > 0 {
				out = append(out, []string{"cpu per message", cpu.Value(c.Before.CPUMessage) + " before, " + cpu.Value(c.During.CPUMessage) + " with the tee (" + e.Signed(c.During.CPUMessage/c.Before.CPUMessage-1) + ")"})
			}
			if c.Before.P99 > 0 {
				out = append(out, []string{"deliver p99", p99.Value(c.Before.P99) + " before, " + p99.Value(c.During.P99) + " with the tee"})
			}
			out = append(out, []string{"dropped messages", units.Rate(c.Before.Dropped) + " before, " + units.Rate(c.During.Dropped) + " with the tee"})
		}
		out = append(out, []string{"cpu for mirroring", units.Percent(c.TapCPU) + " of a core"})
	}
	if t := r.Tap; t != nil {
		dropped := units.Count(drive.Sum(t.Dropped))
		if by := most(t.DroppedBy); by != "" {
			dropped += " (" + by + ")"
		}
		out = append(out, []string{"captured records", units.Count(drive.Sum(t.Seen)) + " seen, " + units.Count(drive.Sum(t.Sent)) + " sent, " + dropped + " dropped"},
			[]string{"mirrored", units.Plural(t.Connections, "connection") + ", " + units.Count(t.Torn) + " incomplete, " + units.Bytes(t.Bytes)})
		if t.EndReason != "" {
			out = append(out, []string{"ended", t.EndReason + ": " + t.EndDetail})
		}
	}
	return out
}

// metric looks a metric up in the plots, for its unit.
func (r *Report) metric(name string) *verdict.Metric {
	for i := range r.Plots {
		if r.Plots[i].Metric.Name == name {
			return &r.Plots[i].Metric
		}
	}
	return &verdict.Metric{Unit: verdict.Seconds}
}

// ended says what followed, in sentences.
func (r *Report) ended() []string {
	var out []string
	if r.Rollout != "" {
		out = append(out, "Roll out: "+r.Rollout)
	}
	if r.Stopped != nil {
		out = append(out, "Stopped after "+length(r.Stopped.At)+" ("+r.Stopped.Reason+"): "+r.Stopped.Detail)
	}
	for _, k := range r.Restored {
		switch {
		case k.Failed != "":
			out = append(out, "Not restored: "+k.Name+" on "+r.To.Name+": "+k.Failed)
		default:
			out = append(out, "Restored: "+k.Name+"="+k.Value+" on "+r.To.Name)
		}
	}
	return slices.Concat(out, r.Notes, r.Check.Warnings(), r.workLines())
}
