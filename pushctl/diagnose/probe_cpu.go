//go:build linux

package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/probe/workkind"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// probeHertz is how often a profile looks if nothing is said: not a divisor of
// what timers of programs like.
const probeHertz = 99

// cpuTop is how many functions a screen shows.
const cpuTop = 20

func probeCPUCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "cpu", Usage: "show where a process spends CPU time",
		UsageText: "pushctl probe cpu --pid N [--hertz N] [--top N] [--flame F] [--pprof F]",
		Description: `This probe samples the process many times per second, in both user and kernel mode. The column "own" is the time spent in a function itself, and the column "all" includes the functions that it calls. For pushd, the report begins with the time by kind of work, such as TLS handshakes or delivery. If the machine has hardware counters, the report also shows cycles, instructions and cache misses.

  pushctl probe cpu --node gw-2 --flame cpu.svg
  pushctl probe cpu --pid 4711 --pprof cpu.pb.gz --for 30s`,
		Flags: probeFlags(false, append(stackFlags(),
			app.WholeFlag{IntFlag: &cli.IntFlag{Name: "hertz", Value: probeHertz, Usage: "take `N` samples per second (default: 99)"}, Dimension: quantity.Rate},
			&cli.IntFlag{Name: "top", Value: cpuTop, Usage: "show `N` functions (default: 20)"})...),
		Action: func(c *cli.Context) error {
			if n := c.Int("hertz"); n < 1 || n > probe.HertzMax {
				return app.Usagef("--hertz %d: expected 1 to %d", n, probe.HertzMax)
			}
			p, err := newProbing(e, c, probe.Find)
			if err != nil {
				return err
			}
			return p.follow(c, func() error { return p.cpu(c, c.Int("hertz")) })
		},
	}
}

func (p *probing) cpu(c *cli.Context, hertz int) error {
	r, err := p.source().CPU(c.Context, probe.CPUOptions{Options: p.how, Hertz: hertz})
	if err != nil {
		return err
	}
	title := fmt.Sprintf("CPU time, %s[%d], %.1f s", r.Name, r.PID, r.Seconds)
	if err := p.Print(&app.View{Docs: []any{r}, Rows: app.Anys(r.Functions), Lines: func() []string { return cpuLines(r, p.top, p.Style) }}); err != nil {
		return err
	}
	return p.files(r.Stacks(), "samples", title, &r.Run)
}

func cpuLines(r *probe.CPUReport, top int, st table.Style) []string {
	seen := fmt.Sprintf("%s of CPU time in %s", units.Seconds(r.CPU), units.Plural(int64(r.Samples), "sample"))
	lines := append([]string{runLine(&r.Run, seen)}, endLines(&r.Run)...)
	lines = append(lines, hardwareLines(r.Hardware)...)
	if r.Samples == 0 {
		return append(lines, "the process was idle in every sample")
	}
	if len(r.Work) > 0 {
		lines = slices.Concat(lines, []string{"", "by kind of work"}, workkind.Lines(r.Work))
	}
	g := &table.Grid{Columns: []table.Column{{Head: "OWN", Right: true}, {Head: "ALL", Right: true}, {Head: "FUNCTION", Key: true}}}
	share := func(n uint64) table.Text {
		return table.Text{S: units.Percent(100 * float64(n) / float64(r.Samples))}
	}
	for _, f := range r.Functions[:min(top, len(r.Functions))] {
		g.Rows = append(g.Rows, []table.Text{share(f.Own), share(f.All), {S: shortFunc(f.Func)}})
	}
	return append(append(lines, ""), g.Lines(st.Columns(false), st)...)
}

func hardwareLines(h probe.Hardware) []string {
	var counts []string
	if h.Cycles != nil {
		counts = append(counts, units.Count(*h.Cycles)+" cycles")
	}
	if h.Instructions != nil {
		text := units.Count(*h.Instructions) + " instructions"
		if h.Cycles != nil && *h.Cycles > 0 {
			text += fmt.Sprintf(" (%.2f per cycle)", float64(*h.Instructions)/float64(*h.Cycles))
		}
		counts = append(counts, text)
	}
	if h.CacheMisses != nil {
		counts = append(counts, units.Count(*h.CacheMisses)+" cache misses")
	}
	text := strings.Join(counts, ", ")
	switch {
	case text == "":
		text = "no hardware counters: " + h.Unavailable
	case h.Unavailable != "":
		text += "; no other counters: " + h.Unavailable
	}
	return table.Wrap(table.Safe(text), "", table.Columns)
}
