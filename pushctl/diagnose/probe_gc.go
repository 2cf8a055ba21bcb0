//go:build linux

package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/urfave/cli/v2"
)

func probeGCCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "gc", Usage: "show the pauses and heap size of each GC cycle",
		UsageText: "pushctl probe gc --pid N [--for TIME] [--assist] [--hist]",
		Description: `Pauses are measured with the runtime's own timestamps, so they match the process's own statistics. If you probe a node as root on its host, the report compares the two. Each cycle of a node is shown with the message latency and scheduler latency that the node recorded in the same second.

The --assist flag shows where goroutines had to help the garbage collector before they could allocate memory. The flags --pprof and --flame require --assist, because stack traces are recorded only for these assists.

  pushctl probe gc --node gw-2 --for 30s
  pushctl probe gc --pid 4711 --assist --flame assist.svg
  pushctl probe gc --pid 4711 -o ndjson | jq .stop_mark_seconds`,
		Flags: probeFlags(true, append(stackFlags(), &cli.BoolFlag{Name: "assist", Usage: "also show where goroutines had to assist the garbage collector"})...),
		Action: func(c *cli.Context) error {
			if !c.Bool("assist") && (c.IsSet("pprof") || c.IsSet("flame")) {
				return app.Usagef("probe gc: --pprof and --flame need --assist, because stack traces are recorded only for GC assists")
			}
			p, err := newProbing(e, c, probe.Find)
			if err != nil {
				return err
			}
			return p.follow(c, func() error { return p.gc(c, c.Bool("assist")) })
		},
	}
}

func (p *probing) gc(c *cli.Context, assist bool) error {
	ctx := c.Context
	var why string
	if p.node == nil {
		var err error
		if p.node, err = p.findAPI(ctx); err != nil {
			why = err.Error() + "; select the node with --node ADDR"
		}
	}
	show, began := func(*probe.Cycle) {}, func() {}
	if p.ForPeople() { // cycles are shown as they end, or their second does
		show = func(c *probe.Cycle) {
			began() // a cycle may end before the probe says so
			fmt.Fprintln(p.Out, cycleLine(c, p.node != nil))
		}
		began = sync.OnceFunc(func() { fmt.Fprintln(p.Out, cycleHead(p.node != nil)) })
	}
	by := newBeside(ctx, p.node, show)
	by.why = cmp.Or(by.why, why)
	r, err := p.watchGC(ctx, probe.GCOptions{Options: p.how, Assist: assist, Cycle: by.ended}, by, began)
	if err != nil {
		return err
	}
	if !p.ForPeople() { // documents have no place for it
		for _, l := range by.lines() {
			fmt.Fprintln(p.Err, l)
		}
	}
	lines := func() []string { return append(by.lines(), gcLines(r, p.hist)...) }
	if err := p.Print(&app.View{Docs: []any{r}, Rows: app.Anys(r.Cycles), Lines: lines}); err != nil {
		return err
	}
	return p.files(r.Stacks(), "assists", gcTitle(r), &r.Run)
}

// watchGC runs the probe beside the node's recorder, and asks the node at both
// ends what its runtime counts.
func (p *probing) watchGC(ctx context.Context, o probe.GCOptions, by *beside, began func()) (*probe.GCReport, error) {
	var before, after probe.Said
	failed := errors.New("the node was not queried")
	o.Began = began
	compare := p.node != nil && p.remote == nil // the comparison needs the node's monotonic clock
	if compare {
		o.Began = func() {
			began()
			before, failed = said(ctx, p.node)
		}
		o.Ending = func() { // also when it was interrupted
			var err error
			after, err = said(context.WithoutCancel(ctx), p.node)
			failed = cmp.Or(failed, err)
		}
	}
	following, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { by.follow(following) }) // ended by stop
	r, err := p.source().GC(ctx, o)
	stop()
	wg.Wait()
	if err != nil {
		return nil, err
	}
	by.finish(context.WithoutCancel(ctx))
	switch {
	case !compare:
	case r.End == probe.EndExited:
		by.unknown = "the process has exited"
	case failed != nil:
		by.unknown = app.Cause(failed)
	case r.Lost.Total() > 0:
		by.unknown = "the probe lost events"
	default:
		a := r.Compare(before, after)
		r.Runtime = &a
	}
	return r, nil
}

func gcTitle(r *probe.GCReport) string {
	return fmt.Sprintf("GC assists, %s[%d], %.1f s", r.Name, r.PID, r.Seconds)
}

// cycleHead is the heading of cycles: the waits are of a node's second.
func cycleHead(waits bool) string {
	const top, under = "cycle begun      heap          goal   stop   stop   mark assist",
		"      by      before→live            sweep   mark"
	if waits {
		return top + "   wait  sched\n" + under + "                  p99    p99"
	}
	return top + "\n" + under
}

func cycleLine(c *probe.Cycle, waits bool) string {
	assist := units.Dash
	if c.Assist > 0 {
		assist = units.Seconds(c.Assist)
	}
	line := fmt.Sprintf("%5d %-6s%8s→%-7s%7s%7s%7s%7s%7s", c.N, c.Trigger, units.Bytes(c.Before), units.Bytes(c.After), units.Bytes(c.Goal),
		units.Seconds(c.StopSweep), units.Seconds(c.StopMark), units.Seconds(c.Mark), assist)
	if !waits {
		return line
	}
	b := cmp.Or(c.Beside, &probe.Beside{})
	return fmt.Sprintf("%s%7s%7s", line, orDash(b.Wait), orDash(b.Sched))
}

// gcLines follow the cycles.
func gcLines(r *probe.GCReport, hist bool) []string {
	lines := endLines(&r.Run)
	if len(lines) > 0 && r.Watched < 0.99*r.Seconds {
		lines[0] = "assists were " + lines[0] // cycles always are
	}
	lines = append(lines, fmt.Sprintf("pauses %s  p50 %s  p99 %s  max %s  total %s (%s)", units.Count(r.Pauses.Count),
		units.Seconds(r.Pauses.P50), units.Seconds(r.Pauses.P99), units.Seconds(r.Pauses.Max), units.Seconds(r.Pauses.Total),
		units.Percent(100*r.Pauses.Total/max(r.Seconds, 1e-9))))
	if agree := agreeLine(r.Runtime); agree != "" {
		lines = append(lines, agree)
	}
	if r.Other.Count > 0 {
		lines = append(lines, fmt.Sprintf("paused %s for reasons other than GC, total %s", times(r.Other.Count), units.Seconds(r.Other.Total)))
	}
	if hist {
		lines = append(append(lines, ""), histLines(r.Hist)...)
	}
	if len(r.Assists) > 0 {
		lines = append(append(lines, ""), assistLines(r.Assists)...)
	}
	return append(lines, runLine(&r.Run, units.Plural(int64(r.Count), "cycle")))
}

func times(n uint64) string {
	if n == 1 {
		return "once"
	}
	return units.Count(n) + " times"
}

// assistTop is how many places of assists a screen shows; the documents hold
// all.
const assistTop = 10

func assistLines(as []probe.Assist) []string {
	lines := []string{timesHead("ASSISTS")}
	for _, a := range as[:min(len(as), assistTop)] {
		f := a.Stack.Site()
		lines = append(lines, placeLine("", f), timesLine(&a.Times))
	}
	return lines
}
