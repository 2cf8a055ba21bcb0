//go:build linux

package diagnose

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Probe looks into a running process.
func Probe(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "probe", Category: "profile", Usage: "inspect a running Go process with eBPF",
		UsageText: "pushctl probe COMMAND",
		Description: `With --node, a probe runs on any node of the fleet, for up to 5 minutes. This needs the role admin, and "systemctl enable --now pushctl-probe.socket" on the node's host. Root on that host needs neither.

With --pid, a probe inspects any program on this host that was built with ` + probe.Releases() + `, even if its binary is stripped. A program from a later release needs its debug information. This needs root, or the capabilities listed by "pushctl probe check".

The program keeps running. All breakpoints are removed when the probe ends, even if pushctl is killed.

  pushctl probe gc --node gw-2
  pushctl probe cpu --node gw-2 --process keeper
  pushctl probe lock --pid 4711`,
		Subcommands: []*cli.Command{probeLockCommand(e), probeGCCommand(e), probeCPUCommand(e), probeSchedCommand(e), probeNetCommand(e), probeCheckCommand(e), probeServeCommand(e)},
	}
}

// Bounds of the flags of probes.
const (
	probeDuration    = 10 * time.Second
	probeDurationMax = time.Hour
	probeIntervalMin = pushdapi.ProbeIntervalMin
)

// probeFlags are those of every probe of a process, and those of where stacks
// go for probes that have them.
func probeFlags(hist bool, more ...cli.Flag) []cli.Flag {
	flags := []cli.Flag{
		&cli.IntFlag{Name: "pid", Usage: "probe process `N`; or use --node ADDR to probe a node"},
		app.ChoiceFlag("process", "with --node, probe `PROGRAM` on the node's host: pushd or keeper (default: pushd)", "pushd", []string{"pushd", "keeper"}),
		&cli.DurationFlag{Name: "duration", Aliases: []string{"for", "d"}, Value: probeDuration, Usage: "watch for `TIME` (default: 10s)"},
		&cli.StringFlag{Name: "max-cpu", Value: "2%", Usage: "limit the overhead to `SHARE` of a core (default: 2%; 0 means no limit). At the limit, \"probe lock\" and \"probe gc --assist\" switch to sampling, and the other probes detach"},
		&cli.BoolFlag{Name: "follow", Usage: "after a live upgrade of the node, probe its new process and print another report (on by default if the output is a table; not through the probe service)"},
	}
	if hist {
		flags = append(flags, &cli.BoolFlag{Name: "hist", Usage: "also show a histogram"})
	}
	return append(flags, more...)
}

// stackFlags are those of probes that see stacks.
func stackFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "pprof", Usage: "write the stack traces to `FILE` in pprof format"},
		&cli.StringFlag{Name: "flame", Usage: "write a flame graph to `FILE` in SVG format"},
	}
}

// probing is what the common flags say.
type probing struct {
	*app.Options
	how          probe.Options
	target       *probe.Target // nil if remote is set
	remote       *probe.Remote
	noService    error // explains probe.ErrNoService
	find         func(pid int) (*probe.Target, error)
	node         *pushdapi.Client // the process is this node's; nil if only its number was given
	hist         bool
	top          int
	pprof, flame string
}

// newProbing reads the common flags and looks at the process with find. Close the
// target.
func newProbing(e *app.Env, c *cli.Context, find func(pid int) (*probe.Target, error)) (*probing, error) {
	o, err := e.Rendering(c)
	if err != nil {
		return nil, err
	}
	if err := app.WantArgs(c, 0, 0); err != nil {
		return nil, err
	}
	p := &probing{Options: o, find: find, hist: c.Bool("hist"), top: c.Int("top"), pprof: c.String("pprof"), flame: c.String("flame")}
	p.how.Duration = c.Duration("duration")
	if p.how.Duration <= 0 || p.how.Duration > probeDurationMax {
		return nil, app.Usagef("--for %s: expected a positive duration, at most %s", p.how.Duration, probeDurationMax)
	}
	if p.how.Interval = c.Duration("interval"); c.IsSet("interval") && p.how.Interval < probeIntervalMin {
		return nil, app.Usagef("--interval %s: expected at least %s", p.how.Interval, probeIntervalMin)
	}
	if c.IsSet("top") && p.top < 1 {
		return nil, app.Usagef("--top %d: expected 1 or more", p.top)
	}
	if p.how.MaxCPU, err = app.ParseMaxCPU(c.String("max-cpu")); err != nil {
		return nil, err
	}
	for flag, name := range map[string]string{"pprof": p.pprof, "flame": p.flame} {
		if err := app.Writable(name); err != nil {
			return nil, app.Usagef("--%s: %w", flag, err)
		}
	}
	pid, err := p.which(c)
	if err != nil || p.remote != nil {
		return p, err
	}
	p.target, err = find(pid)
	return p, err
}

// source runs the probes.
func (p *probing) source() probe.Source {
	if p.remote != nil {
		return p.remote
	}
	return probe.Local{Target: p.target}
}

// which process to probe: the one given, or that of the node given.
func (p *probing) which(c *cli.Context) (int, error) {
	nodes, pid := app.Several(c, "node"), c.Int("pid")
	switch {
	case c.IsSet("pid") && len(nodes) > 0:
		return 0, app.Usagef("%s: --pid cannot be combined with --node: remove one of them", app.Short(c.Command))
	case len(nodes) > 1:
		return 0, app.Usagef("%s: a probe reads one process, so use one --node at a time", app.Short(c.Command))
	case len(nodes) == 1:
		p.node = p.Client(nodes[0])
		return p.locate(c)
	case c.IsSet("process"):
		return 0, app.Usagef("%s: --process needs --node", app.Short(c.Command))
	case pid <= 0:
		return 0, app.Usagef("%s: no process given: add --pid $(pidof pushd) or --node ADDR", app.Short(c.Command))
	}
	return pid, nil
}

// files writes the profile and the flame graph, if they are wanted.
func (p *probing) files(ws []probe.Weighted, number, title string, r *probe.Run) error {
	d := time.Duration(r.Seconds * float64(time.Second))
	err := p.WriteFile(p.pprof, app.Shared, func(w io.Writer) error { return probe.WriteProfile(w, ws, number, p.Now().Add(-d), d) })
	if err != nil {
		return err
	}
	return p.WriteFile(p.flame, app.Shared, func(w io.Writer) error { return probe.WriteFlame(w, ws, title) })
}

// live returns what shows looks in between, drawn over on a screen, and what ends
// that and tells the first error.
func (p *probing) live(show func(*app.View) error) (look func(*app.View), end func() error) {
	var failed error
	look, end = func(v *app.View) { failed = cmp.Or(failed, show(v)) }, func() error { return failed }
	if p.Terminal && p.ForPeople() {
		sc := &app.Screen{W: p.Out, Size: p.Size}
		look = func(v *app.View) { failed = cmp.Or(failed, sc.Draw(v.Lines())) }
		end = func() error {
			sc.Close()
			return failed
		}
	}
	return look, end
}

// runLine is the first line of a report: "pushd[4711] go1.26.8, 10.0 s, …".
func runLine(r *probe.Run, seen string) string {
	version := ""
	if r.Version != "" {
		version = " " + table.Safe(r.Version)
	}
	return fmt.Sprintf("%s[%d]%s, %.1f s, %s, cost %s cpu, lost %s", table.Safe(r.Name), r.PID, version, r.Seconds, seen,
		units.Percent(100*r.CostCPU), r.Lost.String())
}

// endLines say why a probe ended before its time, or did not watch all of it.
func endLines(r *probe.Run) []string {
	switch {
	case r.End == probe.EndExited:
		return []string{fmt.Sprintf("the process exited after %.1f s", r.Seconds)}
	case r.Watched < 0.99*r.Seconds:
		share := r.Watched / max(r.Seconds, 1e-9)
		lines := []string{fmt.Sprintf("sampled %s of the time, in %s, to stay within --max-cpu %s", units.Percent(100*share), units.Plural(int64(r.Parts), "interval"), units.Percent(100*r.MaxCPU)),
			fmt.Sprintf("to extrapolate, multiply counts and totals by %.1f, or add --max-cpu %s", 1/max(share, 1e-9), enough(r))}
		if r.Lost.Cut > 0 {
			lines = append(lines, fmt.Sprintf("%s not counted because sampling paused", units.Plural(int64(r.Lost.Cut), "wait")))
		}
		if r.End == probe.EndBudget {
			lines = append(lines, fmt.Sprintf("stopped after %.1f s: further sampling would have exceeded --max-cpu", r.Seconds))
		}
		return lines
	case r.End == probe.EndBudget:
		return []string{fmt.Sprintf("detached after %.1f s: the probe used %s of a core, and --max-cpu allows %s", r.Seconds, units.Percent(100*r.Watching()), units.Percent(100*r.MaxCPU)),
			fmt.Sprintf("to probe for longer, add --max-cpu %s (--min does not reduce the overhead)", enough(r))}
	}
	return nil
}

// enough is a bound under which a probe would not have had to leave.
func enough(r *probe.Run) string {
	return fmt.Sprintf("%.0f%%", min(100, math.Ceil(150*r.Watching())))
}

// histWidth is the longest bar of a histogram.
const histWidth = 40

// histLines draw a histogram.
func histLines(bars []probe.Bar) []string {
	var most uint64
	for _, b := range bars {
		most = max(most, b.Count)
	}
	var out []string
	for _, b := range bars {
		bar := strings.Repeat("▇", int(b.Count*histWidth/max(1, most)))
		if bar == "" && b.Count > 0 {
			bar = "▏"
		}
		out = append(out, strings.TrimRight(fmt.Sprintf("%9s to %9s %10s  %s", tiny(b.Low), tiny(b.High), units.Count(b.Count), bar), " "))
	}
	return out
}

// tiny writes times that may be below a microsecond.
func tiny(s float64) string {
	if s < 999.5e-9 {
		return fmt.Sprintf("%.0f ns", s*1e9)
	}
	return units.Seconds(s)
}

// shortFunc leaves the path of a package out: router.(*shard).bind.
func shortFunc(name string) string {
	head, rest, generic := strings.Cut(name, "[")
	head = head[strings.LastIndexByte(head, '/')+1:]
	if end := strings.LastIndexByte(rest, ']'); generic && end >= 0 {
		head += "[…]" + rest[end+1:] // types are long
	}
	return table.Safe(head)
}

// shortFile keeps the directory and the name of a file.
func shortFile(path string) string {
	parts := strings.Split(path, "/")
	return table.Safe(strings.Join(parts[max(0, len(parts)-2):], "/"))
}
