package bench

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/pushfleet/pushfleet/pushctl/chart"
)

// sheet is the report for people: what there is to say, charts over its seconds
// and all figures.
func (r *Report) sheet() *chart.Sheet {
	s := &chart.Sheet{Title: r.Title}
	say := func(bad bool, format string, args ...any) {
		s.Texts = append(s.Texts, chart.Text{S: fmt.Sprintf(format, args...), Bad: bad})
	}
	say(false, "%s · node %s %s · %d × %s · kernel %s", r.At.Format("2006-01-02 15:04:05 MST"), cmp.Or(r.Node, "–"), r.Version, r.Machine.CPUs, r.Machine.CPU, r.Machine.Kernel)
	if r.Plan != nil {
		say(false, "plan: %v", r.Plan)
	}
	for _, w := range r.Invalid {
		say(true, "Not valid: %s", w)
	}
	for _, w := range r.Wrong {
		say(true, "Error: %s", w)
	}
	if len(r.Invalid) == 0 {
		say(false, "Valid: the load generator kept to its schedule and reached its rate.")
	}
	for _, n := range r.Notes {
		say(false, "Note: %s", n)
	}
	if r.Ended != "" {
		say(true, "Ended early: %s", r.Ended)
	}
	for _, f := range r.Figures {
		s.Facts = append(s.Facts, chart.Fact{Name: strings.ReplaceAll(f.Name, "_", " "), Text: value(f.Value, f.Unit)})
	}
	for i, x := range r.Samples {
		if s.Seconds = x.Second; i > 0 && x.Phase != r.Samples[i-1].Phase {
			s.Marks = append(s.Marks, chart.Mark{At: x.Second, Name: x.Phase})
		}
	}
	s.Charts = r.charts()
	return s
}

// charts are those of figures that any second has.
func (r *Report) charts() (out []chart.Chart) {
	found := false
	line := func(name string, scale float64, f func(*Sample) float64) chart.Line {
		l := chart.Line{Name: name}
		for i := range r.Samples {
			v := f(&r.Samples[i]) * scale
			found = found || v > 0
			l.X, l.Y = append(l.X, r.Samples[i].Second), append(l.Y, v)
		}
		return l
	}
	add := func(c chart.Chart) {
		if found {
			out = append(out, c)
		}
		found = false
	}
	known := func(v float64) float64 { // 0 is what was not measured
		if v > 0 {
			return v
		}
		return math.NaN()
	}
	add(chart.Chart{Title: "latency from intended send, ms", Log: true, Lines: []chart.Line{
		line("p50", 1e3, func(s *Sample) float64 { return known(s.P50) }), line("p99", 1e3, func(s *Sample) float64 { return known(s.P99) }),
		line("p99.9", 1e3, func(s *Sample) float64 { return known(s.P999) }), line("max", 1e3, func(s *Sample) float64 { return known(s.Max) })}})
	add(chart.Chart{Title: "messages, 1/s", Lines: []chart.Line{
		line("received", 1, func(s *Sample) float64 { return s.Received }), line("sent", 1, func(s *Sample) float64 { return s.Sent })}})
	add(chart.Chart{Title: "connections", Lines: []chart.Line{
		line("open", 1, func(s *Sample) float64 { return float64(s.Open) }), line("closed so far", 1, func(s *Sample) float64 { return float64(s.Closed) })}})
	add(chart.Chart{Title: "attempts to log in, 1/s", Lines: []chart.Line{line("logged in", 1, func(s *Sample) float64 { return s.Logins }),
		line("refused", 1, func(s *Sample) float64 { return s.Refusals }), line("timed out", 1, func(s *Sample) float64 { return s.Timeouts })}})
	add(chart.Chart{Title: "queued on the node, messages", Lines: []chart.Line{line("queued", 1, func(s *Sample) float64 {
		if !s.NodeAsked {
			return math.NaN()
		}
		return float64(s.Queued)
	})}})
	add(chart.Chart{Title: "node memory, MB", Lines: []chart.Line{line("memory", 1e-6, func(s *Sample) float64 { return known(float64(s.NodePSS)) })}})
	add(chart.Chart{Title: "node CPU, cores", Lines: []chart.Line{line("cpu", 1, func(s *Sample) float64 { return known(s.NodeCPU) })}})
	return out
}
