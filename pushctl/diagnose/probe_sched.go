//go:build linux

package diagnose

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// schedTop is how many threads a screen shows.
const schedTop = 20

func probeSchedCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "sched", Usage: "show how long threads wait for a CPU",
		UsageText: "pushctl probe sched --pid N [--for TIME] [--top N] [--hist]",
		Description: `This probe measures how long a thread waits for a CPU after it becomes runnable or is preempted. Long waits mean that the machine has too few cores for its load, or that a CPU quota stops the process, which the report then names. The probe works on any process.

  pushctl probe sched --node gw-2 --hist`,
		Flags: probeFlags(true, &cli.IntFlag{Name: "top", Value: schedTop, Usage: "show `N` threads (default: 20)"}),
		Action: func(c *cli.Context) error {
			p, err := newProbing(e, c, probe.FindAny)
			if err != nil {
				return err
			}
			return p.follow(c, func() error {
				r, err := p.source().Sched(c.Context, p.how)
				if err != nil {
					return err
				}
				return p.Print(&app.View{Docs: []any{r}, Rows: app.Anys(r.Threads), Lines: func() []string { return schedLines(r, p.top, p.hist, p.Style) }})
			})
		},
	}
}

func schedLines(r *probe.SchedReport, top int, hist bool, st table.Style) []string {
	lines := append([]string{runLine(&r.Run, units.Plural(int64(r.All.Count), "wait"))}, endLines(&r.Run)...)
	lines = append(lines, quotaLines(r)...)
	right := func(head string) table.Column { return table.Column{Head: head, Right: true} }
	g := &table.Grid{Columns: []table.Column{right("THREAD"), {Head: "NAME", Flex: true}, right("WAITS"), right("TOTAL"), right("P50"), right("P99"), right("MAX")}}
	row := func(tid, name string, t *probe.Times) {
		g.Rows = append(g.Rows, []table.Text{{S: tid}, {S: table.Safe(name)}, {S: units.Count(t.Count)}, {S: units.Seconds(t.Total)}, {S: tiny(t.P50)}, {S: tiny(t.P99)}, {S: units.Seconds(t.Max)}})
	}
	row("all", "", &r.All)
	for i := range r.Threads[:min(top, len(r.Threads))] {
		t := &r.Threads[i]
		row(fmt.Sprint(t.TID), t.Name, &t.Times)
	}
	lines = append(append(lines, ""), g.Lines(st.Columns(false), st)...)
	if hist {
		lines = append(append(lines, ""), histLines(r.Hist)...)
	}
	return lines
}

func quotaLines(r *probe.SchedReport) []string {
	switch {
	case r.QuotaCores == 0:
		return nil
	case r.Throttled == 0:
		return []string{fmt.Sprintf("the CPU quota of %.3g cores was not reached", r.QuotaCores)}
	}
	return table.Wrap(fmt.Sprintf("the CPU quota of %.3g cores stopped the process for %s: raise the container's CPU limit, or CPUQuota= in systemd",
		r.QuotaCores, units.Seconds(r.Throttled)), "", table.Columns)
}
