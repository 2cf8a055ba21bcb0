//go:build linux

package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/probe/gobin"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// lockTop is how many sites of each kind a screen shows, holdersTop how many
// holders of each; the documents hold all.
const (
	lockTop    = 20
	holdersTop = 3
)

func probeLockCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "lock", Usage: "show which locks a process waits for",
		UsageText: "pushctl probe lock --pid N [--go|--kernel] [--min TIME] [--by KEY]",
		Description: `This probe shows each source line that waits for a sync.Mutex or sync.RWMutex, and for how long. It also shows waits for locks in the Go runtime (channels, timers, the scheduler, the heap) and in the kernel. A wait lasts until the goroutine runs again, so it includes time in the run queue. Short waits in which the goroutine only spins are also counted. Use --min to exclude short waits. Probing adds a few µs to each wait for a contended lock.

  pushctl probe lock --node gw-2 --holders
  pushctl probe lock --pid 4711 --go --by lock --min 100us
  pushctl probe lock --pid 4711 --flame lock.svg --pprof lock.pb.gz
  pushctl probe lock --pid 4711 --interval 1s --for 1m`,
		Flags: probeFlags(true, append(stackFlags(),
			&cli.BoolFlag{Name: "go", Usage: "show only the locks of Go code and the Go runtime"},
			&cli.BoolFlag{Name: "kernel", Usage: "show only kernel locks"},
			&cli.BoolFlag{Name: "both", Usage: "show both kinds of lock (the default)"},
			&cli.DurationFlag{Name: "interval", Aliases: []string{"i"}, Usage: "print intermediate results at intervals of `TIME`"},
			&cli.DurationFlag{Name: "min", Usage: "ignore waits shorter than `TIME`"},
			app.ChoiceFlag("by", "group waits by `KEY`: site, stack, lock or goroutine (default: site)", string(probe.BySite), lockWays()),
			app.ChoiceFlag("sort", "sort by `COLUMN`: total, count, max or p99 (default: total)", "total", []string{"total", "count", "max", "p99"}),
			&cli.IntFlag{Name: "top", Value: lockTop, Usage: "show the top `N` call sites for each kind of lock (default: 20)"},
			&cli.BoolFlag{Name: "holders", Usage: "also show the code that held the locks"},
		)...),
		Action: func(c *cli.Context) error {
			o, err := lockFlags(c)
			if err != nil {
				return err
			}
			p, err := newProbing(e, c, probe.Find)
			if err != nil {
				return err
			}
			return p.follow(c, func() error {
				o.Options = p.how
				return p.locks(c, o, lockSort(c.String("sort")))
			})
		},
	}
}

func lockWays() []string {
	var out []string
	for _, w := range probe.Ways() {
		out = append(out, string(w))
	}
	return out
}

// lockFlags reads the flags that only this probe has.
func lockFlags(c *cli.Context) (probe.LockOptions, error) {
	o := probe.LockOptions{Min: c.Duration("min"), By: probe.By(c.String("by")), Holders: c.Bool("holders")}
	both := c.Bool("both") || c.Bool("go") == c.Bool("kernel")
	o.Go, o.Kernel = both || c.Bool("go"), both || c.Bool("kernel")
	switch {
	case o.Min < 0:
		return o, app.Usagef("--min %s: expected a positive duration, for example 10us", o.Min)
	case o.Holders && !o.Go:
		return o, app.Usagef("--holders cannot be combined with --kernel, because the kernel does not report lock holders: remove one of them")
	}
	return o, nil
}

// lockSort returns the figure of a column.
func lockSort(column string) func(*probe.Site) float64 {
	switch column {
	case "count":
		return func(s *probe.Site) float64 { return float64(s.Count) }
	case "max":
		return func(s *probe.Site) float64 { return s.Max }
	case "p99":
		return func(s *probe.Site) float64 { return s.P99 }
	}
	return func(s *probe.Site) float64 { return s.Total }
}

func (p *probing) locks(c *cli.Context, o probe.LockOptions, key func(*probe.Site) float64) error {
	show := p.Printer()
	look := func(r *probe.LockReport) *app.View {
		slices.SortStableFunc(r.Sites, func(a, b probe.Site) int { return cmp.Compare(key(&b), key(&a)) })
		return &app.View{Docs: []any{r}, Rows: app.Anys(r.Sites), Lines: func() []string { return lockLines(r, p.top, p.hist) }}
	}
	live, end := p.live(show)
	o.Look = func(r *probe.LockReport) { live(look(r)) }
	r, err := p.source().Locks(c.Context, o)
	if err = cmp.Or(err, end()); err != nil {
		return err
	}
	if err := show(look(r)); err != nil {
		return err
	}
	return p.files(r.Stacks(), "contentions", fmt.Sprintf("waits for locks, %s[%d], %.1f s", r.Name, r.PID, r.Seconds), &r.Run)
}

// lockLines is the screen of a report.
func lockLines(r *probe.LockReport, top int, hist bool) []string {
	lines := append([]string{runLine(&r.Run, units.Plural(int64(r.Go.Count+r.Runtime.Count+r.Kernel.Count), "contended wait"))}, endLines(&r.Run)...)
	for _, head := range []string{headGo, headRuntime, headKernel} {
		var sites []probe.Site
		for _, s := range r.Sites {
			if lockHead(&s) == head {
				sites = append(sites, s)
			}
		}
		if len(sites) > 0 {
			lines = append(append(lines, ""), lockPart(head, sites, r.By, top)...)
		}
	}
	if len(r.Sites) == 0 {
		lines = append(lines, "no lock contention was seen")
	}
	if r.RuntimeUnseen {
		lines = append(lines, "runtime locks are not measured: that needs Go 1.24 or later")
	}
	for _, w := range r.Waiting {
		lines = append(lines, fmt.Sprintf("%s still waiting at the end, oldest %s: %s", units.Plural(int64(len(w.Goroutines)), "goroutine"),
			units.Seconds(w.Oldest), shortFunc(w.Stack.Site().Func)))
	}
	if hist {
		lines = append(append(lines, ""), histLines(r.Hist)...)
	}
	return lines
}

// Headings of the parts of a screen.
const (
	headGo      = "GO LOCKS"
	headRuntime = "RUNTIME LOCKS"
	headKernel  = "KERNEL LOCKS"
)

func lockHead(s *probe.Site) string {
	switch {
	case s.InKernel:
		return headKernel
	case s.Kind == probe.KindRuntime:
		return headRuntime
	}
	return headGo
}

func lockPart(head string, sites []probe.Site, by probe.By, top int) []string {
	lines := []string{timesHead(head)}
	for _, s := range sites[:min(top, len(sites))] {
		lines = append(lines, lockSite(&s, by)...)
	}
	if n := len(sites) - top; n > 0 {
		lines = append(lines, fmt.Sprintf("and %s: --top %d shows them", units.Plural(int64(n), "more site"), len(sites)))
	}
	return lines
}

func lockSite(s *probe.Site, by probe.By) []string {
	f := s.Stack.Site()
	kind := fmt.Sprintf("%-8s", s.Kind)
	switch {
	case by == probe.ByLock && s.Lock != 0:
		kind += fmt.Sprintf("%#x ", s.Lock)
	case by == probe.ByGoroutine && s.Goroutine != 0:
		kind += fmt.Sprintf("g%d ", s.Goroutine)
	}
	lines := []string{placeLine(kind, f)}
	switch {
	case s.InKernel:
		way := append(slices.Clone(s.KernelSite()), shortFunc(f.Func))
		lines[0] = table.Cut(kind+table.Safe(strings.Join(way, " ← ")), table.Columns)
	case s.Kind == probe.KindRuntime:
		lines[0] = runtimeLine(kind, s.Stack)
	}
	lines = append(lines, timesLine(&s.Times))
	for _, h := range s.Holders[:min(len(s.Holders), holdersTop)] {
		lines = append(lines, placeLine(fmt.Sprintf("        held %s in %s× by ", units.Seconds(h.Total), units.Count(h.Count)), h.Stack.Site()))
	}
	if by == probe.ByStack {
		for _, f := range s.Stack {
			lines = append(lines, placeLine("          ", f))
		}
	}
	return lines
}

// runtimeLine is the function of the runtime that takes a lock, and the line of
// the program that it works for, if there is one.
func runtimeLine(kind string, s probe.Stack) string {
	var way []string
	for _, fn := range s.RuntimeSite() {
		way = append(way, strings.TrimPrefix(shortFunc(fn), "runtime.")) // the kind says that
	}
	f := s.Site()
	f.Func = strings.Join(way, " ← ")
	if len(way) < 2 {
		f.File = "" // a line of the runtime says little
	}
	return placeLine(kind, f)
}

// placeLine is a function, and its file at the right.
func placeLine(head string, f gobin.Frame) string {
	left := head + shortFunc(f.Func)
	if f.File == "" {
		return table.Cut(left, table.Columns)
	}
	right := fmt.Sprintf("%s:%d", shortFile(f.File), f.Line)
	return table.Sides(table.Cut(left, max(table.Columns/2, table.Columns-table.Width(right)-2)), right)
}

// timesHead is the heading of timesLine.
func timesHead(head string) string {
	return fmt.Sprintf("%-17s%9s%10s%10s%10s%10s", head, "waits", "total", "p50", "p99", "max")
}

// timesLine is the figures of a place.
func timesLine(t *probe.Times) string {
	return fmt.Sprintf("%-17s%9s%10s%10s%10s%10s", "", units.Count(t.Count), units.Seconds(t.Total), tiny(t.P50), tiny(t.P99), units.Seconds(t.Max))
}
