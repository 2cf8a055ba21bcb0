package capacity

import (
	"fmt"
	"image/color"
	"slices"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/chart"
)

// Sheet plots the steps against their load, or a storm over time.
func (r *Report) Sheet() *chart.Sheet {
	sheet := &chart.Sheet{Title: "Capacity of " + r.Shadow + ", in multiples of the traffic of " + r.Source, XUnit: "x",
		Seconds: max(1.05*r.Steps[len(r.Steps)-1].Load, 1)}
	conclusion := r.conclusion()
	summary := fmt.Sprintf("%s Limit: %s.", conclusion[0], r.Limit) // a picture has room for one line
	if len(r.Check.Warnings()) > 0 {
		summary += " Production may differ."
	}
	sheet.Texts = []chart.Text{{S: summary, Bad: r.Holds < 1}}
	for _, sentence := range slices.Concat(conclusion[1:], []string{"Goal: " + r.Goal}, r.workLines(), r.details()) {
		sheet.Texts = append(sheet.Texts, chart.Text{S: sentence})
	}
	if r.Storm != nil {
		course := r.Storm.course
		return &chart.Sheet{Title: "Reconnect storm on " + r.Shadow + ", with the clients of " + r.Source, Texts: sheet.Texts,
			Seconds: max(1, slices.Max(course.X)), Charts: []chart.Chart{{Title: "Clients that are not back", Lines: []chart.Line{course}}}}
	}
	if r.Misses > 0 {
		sheet.Marks = []chart.Mark{{At: r.Misses, Name: "goal missed"}}
		sheet.Areas = []chart.Area{{From: r.Misses, To: sheet.Seconds, Colour: color.RGBA{R: 0xfc, G: 0xec, B: 0xea, A: 0xff}}}
	}
	inPercent := func(v float64) string { return fmt.Sprintf("%.4g %%", v) }
	const shortest = 1e-5 // seconds; a logarithmic axis has no zero
	sheet.Charts = []chart.Chart{
		{Title: "Latency from publisher to client", Log: r.Holds > 0, Value: units.Seconds, Lines: []chart.Line{
			r.line("p99", func(s *Step) float64 { return max(s.P99, shortest) }),
			r.line("p50", func(s *Step) float64 { return max(s.P50, shortest) }),
			r.line("lag of the generator, p99", func(s *Step) float64 { return max(s.Generator.LateP99, shortest) })}},
		{Title: "Messages delivered per second", Lines: []chart.Line{
			r.line("", func(s *Step) float64 { return s.Messages })}},
		{Title: "Use of each limit", Value: inPercent, Lines: []chart.Line{
			r.line("CPU", func(s *Step) float64 { return 100 * ratio(s.CPU, s.CPULimit) }),
			r.line("memory", func(s *Step) float64 { return 100 * s.memoryShare() }),
			r.line("connections", func(s *Step) float64 { return 100 * ratio(s.Connections, s.ConnectionsMax) }),
			r.line("CPU of the generator", func(s *Step) float64 { return 100 * s.Generator.CPU / float64(s.Generator.Cores) })}},
		{Title: "Lost time, in percent of one core", Value: inPercent, Lines: []chart.Line{
			r.line("lock wait", func(s *Step) float64 { return 100 * s.LockWait }),
			r.line("throttled", func(s *Step) float64 { return 100 * s.Throttled }),
			r.line("run queue", func(s *Step) float64 { return 100 * s.RunQueue }),
			r.line("GC", func(s *Step) float64 { return s.GCPercent * s.CPU })}},
	}
	return sheet
}

func (r *Report) line(name string, value func(*Step) float64) chart.Line {
	l := chart.Line{Name: name, Dots: true}
	for i := range r.Steps {
		if s := &r.Steps[i]; s.Failure == "" {
			l.X = append(l.X, s.Load)
			l.Y = append(l.Y, value(s))
		}
	}
	return l
}
