package report

import (
	"cmp"
	"html/template"
	"io"
	"strings"

	"github.com/pushfleet/pushfleet/internal/units"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
	"github.com/pushfleet/pushfleet/pushctl/experiment/verdict"
)

// WriteHTML writes the report as one page that needs nothing else.
func (r *Report) WriteHTML(w io.Writer) error { return page.Execute(w, r.view()) }

// view is what the page shows beside the report itself.
type view struct {
	*Report
	Title, Heading string // Heading is the result
	best           int
	Charts         []template.HTML
	Facts, Safety  []fact
	Ended          []string
	Drivers        []driver
}

// fact is a name with what there is to say.
type fact struct{ Name, Text string }

// driver is what was replayed on a shadow.
type driver struct {
	Side string
	*drive.Counts
}

func (r *Report) view() *view {
	v := &view{Report: r, best: r.Best(), Title: r.title(), Heading: cmp.Or(string(r.Result), "mirrored"),
		Charts: r.charts(), Facts: r.facts(), Safety: r.safety(), Ended: r.ended()}
	if r.Driver != nil {
		v.Drivers = append(v.Drivers, driver{"to " + r.To.Name, r.Driver})
	}
	if r.Beside != nil && r.Control != nil {
		v.Drivers = append(v.Drivers, driver{"to " + r.Control.Name, r.Beside})
	}
	return v
}

// IsBest tells the trial of a sweep that did best.
func (v *view) IsBest(i int) bool { return i == v.best }

// measured are the effects that were seen in enough windows, those that decide
// first; silent says why the others were not.
func measured(all []verdict.Effect) (seen []*verdict.Effect, silent []string) {
	for _, watch := range []bool{false, true} {
		for i := range all {
			switch e := &all[i]; {
			case e.Metric.Watch != watch:
			case e.Windows < 2:
				silent = append(silent, e.Metric.Title+": "+e.Why)
			default:
				seen = append(seen, e)
			}
		}
	}
	return seen, silent
}

// facts are the settings and who took part.
func (r *Report) facts() []fact {
	s := &r.Settings
	out := []fact{{"began", r.Begin.Format("2006-01-02 15:04:05 MST") + ", " + length(r.End.Sub(r.Begin).Seconds()) + " in total"},
		{"production", r.From.words()}, {"shadow", r.To.words()}}
	if r.Control != nil {
		out = append(out, fact{"control", r.Control.words()})
	}
	add := func(name, text string) {
		if text != "" {
			out = append(out, fact{name, text})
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
func (r *Report) safety() []fact {
	var out []fact
	if c := r.Cost; c != nil {
		if c.Before.Seconds > 0 {
			cpu, p99 := r.metric(verdict.CPUPerMessage), r.metric(verdict.DeliverP99)
			e := verdict.Effect{}
			if c.Before.CPUMessage > 0 {
				out = append(out, fact{"cpu per message", cpu.Value(c.Before.CPUMessage) + " before, " + cpu.Value(c.During.CPUMessage) + " with the tee (" + e.Signed(c.During.CPUMessage/c.Before.CPUMessage-1) + ")"})
			}
			if c.Before.P99 > 0 {
				out = append(out, fact{"deliver p99", p99.Value(c.Before.P99) + " before, " + p99.Value(c.During.P99) + " with the tee"})
			}
			out = append(out, fact{"dropped messages", units.Rate(c.Before.Dropped) + " before, " + units.Rate(c.During.Dropped) + " with the tee"})
		}
		out = append(out, fact{"cpu for mirroring", units.Percent(c.TapCPU) + " of a core"})
	}
	if t := r.Tap; t != nil {
		dropped := units.Count(drive.Sum(t.Dropped))
		if by := most(t.DroppedBy); by != "" {
			dropped += " (" + by + ")"
		}
		out = append(out, fact{"captured records", units.Count(drive.Sum(t.Seen)) + " seen, " + units.Count(drive.Sum(t.Sent)) + " sent, " + dropped + " dropped"},
			fact{"mirrored", units.Plural(t.Connections, "connection") + ", " + units.Count(t.Torn) + " incomplete, " + units.Bytes(t.Bytes)})
		if t.EndReason != "" {
			out = append(out, fact{"ended", t.EndReason + ": " + t.EndDetail})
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
	return append(out, r.Notes...)
}
