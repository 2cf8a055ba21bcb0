package capacity

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/probe/workkind"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Lines renders the report for a terminal.
func (r *Report) Lines(style table.Style) []string {
	g := &table.Grid{Columns: []table.Column{{Head: "LOAD"}}}
	for _, head := range []string{"CONNS", "MESSAGES/s", "P99", "CPU", "GC", "LOCK WAIT", "MEMORY"} {
		g.Columns = append(g.Columns, table.Column{Head: head, Right: true})
	}
	g.Columns = append(g.Columns, table.Column{Head: "GOAL"})
	for i := range r.Steps {
		g.Rows = append(g.Rows, r.Steps[i].row(r.Storm != nil && r.Storm.Unsure))
	}
	lines := append(r.checkLines(style), g.Lines(style.Columns(false), style)...)
	wrap := func(sentences []string) (wrapped []string) {
		for _, sentence := range sentences {
			wrapped = append(wrapped, table.Wrap(table.Safe(sentence), "  ", table.Columns)...)
		}
		return wrapped
	}
	return slices.Concat(lines, wrap(r.conclusion()), r.workLines(), wrap(r.details()))
}

// workLines divides the CPU time, if that is the limit.
func (r *Report) workLines() []string {
	met, failed := bracket(r.Steps)
	s := cmp.Or(failed, met)
	if !r.Limit.ofCPU() || s.Probes == nil {
		return nil
	}
	return workkind.Lines(s.Probes.Work)
}

func (s *Step) row(unsure bool) []table.Text {
	whole := func(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }
	row, p99 := []table.Text{{S: loadText(s.Load)}}, units.Dash
	if s.Timed > 0 {
		p99 = units.Seconds(s.P99)
	}
	for _, cell := range []string{units.Count(s.Connections), units.Count(int64(math.Round(s.Messages))), p99,
		whole(ratio(s.CPU, s.CPULimit)), whole(s.GCPercent / 100), whole(s.LockWait), whole(s.memoryShare())} {
		if s.Failure != "" {
			cell = units.Dash
		}
		row = append(row, table.Text{S: cell})
	}
	if s.Missed != "" {
		return append(row, table.Text{S: "missed", Mark: table.Bad})
	}
	if unsure {
		return append(row, table.Text{S: "unsure"})
	}
	return append(row, table.Text{S: "met"})
}

// conclusion states the headroom and the limit.
func (r *Report) conclusion() []string {
	if r.Storm != nil {
		return r.stormConclusion()
	}
	traffic := "the current traffic of " + r.Source
	if r.Recorded {
		traffic = "the recorded traffic of " + r.Source
	}
	headroom := fmt.Sprintf("%s holds %s to %s times %s.", r.Shadow, multiple(r.Holds), multiple(r.Misses), traffic)
	switch {
	case r.Holds == 0:
		headroom = fmt.Sprintf("The goal was missed on %s even at %s %s.", r.Shadow, loadText(r.Misses), traffic)
	case r.Limit == LimitNone || r.Limit.OfSetup():
		headroom = fmt.Sprintf("%s holds at least %s times %s.", r.Shadow, multiple(r.Holds), traffic)
	}
	sentences := append([]string{headroom}, r.doubts()...)
	switch {
	case r.Limit != LimitNone:
		return append(sentences, r.Reason)
	case r.Stopped == "":
		return append(sentences, "No limit was reached. To find it, raise --max.")
	}
	return sentences
}

// details gives the evidence of the deciding step, and the caveats.
func (r *Report) details() (out []string) {
	if r.Stopped != "" {
		out = append(out, "The search ended early: "+r.Stopped+".")
	}
	s, failed := bracket(r.Steps)
	if failed != nil {
		s = failed
		out = append(out, fmt.Sprintf("At %s: %s.", loadText(s.Load), s.Missed))
	}
	if s.DropReason != "" {
		out = append(out, fmt.Sprintf("Dropped: %s of the messages, mostly with the reason %s.", units.Percent(s.DropPercent), s.DropReason))
	}
	if s.Probes != nil {
		out = append(out, s.Probes.sentences()...)
	}
	if s.Failure == "" {
		machine := "its machine"
		if s.Generator.SameHost {
			machine = "the machine, which it shares with the shadow"
		}
		out = append(out, fmt.Sprintf("The generator used %s of %s.", percent(s.Generator.CPU/float64(s.Generator.Cores)), machine))
	}
	for _, note := range r.Notes {
		out = append(out, "Note: "+note+".")
	}
	return out
}

func (p *Probes) sentences() (out []string) {
	add := func(probe, none string, sites []Site) {
		var parts []string
		for _, site := range sites[:min(len(sites), 3)] {
			parts = append(parts, units.Percent(site.Percent)+" "+site.Function)
		}
		switch {
		case len(parts) > 0:
			out = append(out, probe+strings.Join(parts, ", ")+".")
		case sites != nil:
			out = append(out, probe+none)
		}
	}
	add("Lock probe: ", "no waits.", p.Locks)
	if len(p.Work) == 0 {
		add("CPU probe: ", "idle in every sample.", p.CPU)
	}
	switch {
	case p.GC == nil:
	case p.GC.Cycles == 0:
		out = append(out, fmt.Sprintf("GC probe: no cycle in %s.", units.Seconds(p.GC.Seconds)))
	default:
		out = append(out, fmt.Sprintf("GC probe: %s in %s, longest pause %s.", units.Plural(p.GC.Cycles, "cycle"), units.Seconds(p.GC.Seconds), units.Seconds(p.GC.PauseMax)))
	}
	for _, why := range p.Missing {
		out = append(out, "Not probed: "+why)
	}
	return out
}

func multiple(load float64) string {
	if load >= 100 {
		return units.Count(int64(math.Round(load)))
	}
	return strconv.FormatFloat(load, 'g', 3, 64)
}

func loadText(load float64) string { return multiple(load) + "x" }
