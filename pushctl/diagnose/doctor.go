//go:build linux

package diagnose

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/doctor"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// plannedConns is what the doctor thinks of when nothing is said, and
// plannedMax what one node can number.
const (
	plannedConns = "100k"
	plannedMax   = 1 << 24
)

// Doctor holds a machine against planned connections.
func Doctor(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "doctor", Category: "more", Usage: "check whether this machine can hold many connections",
		UsageText: "pushctl doctor [--conns N] [--tls]",
		Description: `This command checks whether the resource limits allow N connections. It looks at the limits of this machine, of a running pushd process and of the systemd unit "pushd.service". It prints the settings that you should change, but changes nothing itself. Some checks need root. The exit status is 1 if a limit would prevent N connections.

  pushctl doctor
  sudo pushctl doctor --conns 1m --tls
  pushctl doctor --conns 200k -o json | jq .findings[].fixes`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "conns", Aliases: []string{"n"}, Value: plannedConns, Usage: "check for `N` connections to one node, such as 200k or 1m (default: 100k)"},
			&cli.BoolFlag{Name: "tls", Usage: "assume that clients connect with TLS (--listen-tls)"}},
		Action: e.Here(0, 0, func(o *app.Options, c *cli.Context) error {
			conns, err := parsePlan(c.String("conns"))
			if err != nil {
				return err
			}
			system := doctor.System{Root: os.DirFS("/"), Clock: kernelClock, UID: os.Geteuid()}
			if system.Node, err = namedProcess(o, c); err != nil {
				fmt.Fprintf(o.Err, "ignoring --node: %s\n", table.Safe(err.Error()))
			}
			return examine(o, system, conns, c.Bool("tls"))
		}),
	}
}

// namedProcess returns the process ID of the node that --node names, or 0 without that flag.
func namedProcess(o *app.Options, c *cli.Context) (int, error) {
	named := app.Several(c, "node")
	if len(named) == 0 {
		return 0, nil
	}
	if len(named) > 1 {
		return 0, errors.New("doctor examines only one node")
	}
	v, err := o.Client(named[0]).Version(c.Context)
	if err != nil {
		return 0, app.Silence(named[0], err)
	}
	here := pushdapi.Here()
	if v.Place == nil || !v.Place.SameHost(here) {
		return 0, fmt.Errorf("%s does not report this machine as its host: run doctor on the node's host", named[0])
	}
	return numberHere(v.Place, here)
}

// examine prints the report; the error says what stops.
func examine(o *app.Options, s doctor.System, conns int64, tls bool) error {
	r := doctor.Examine(s, conns, tls)
	err := o.Print(&app.View{Docs: []any{&r}, Rows: app.Anys(r.Findings), Lines: func() []string { return doctorScreen(&r, o.Hostname, o.Style) }})
	if err == nil && r.Stops > 0 {
		return stopped(r.Stops, conns)
	}
	return err
}

func stopped(n int, conns int64) error {
	what := "1 limit prevents"
	if n > 1 {
		what = fmt.Sprintf("%d limits prevent", n)
	}
	return fmt.Errorf("%s this machine from holding %s; the settings to change are listed above", what, units.Plural(conns, "connection"))
}

// parsePlan reads 100000, 100,000, 200k and 1m.
func parsePlan(text string) (int64, error) {
	n, err := quantity.Between(strings.ToUpper(text), quantity.Count, 1, plannedMax)
	if err == nil {
		return int64(n), nil
	}
	return 0, app.Usagef("doctor: --conns %s: expected a number from 1 to %s, for example 200k", text, units.Count(plannedMax))
}

// kernelClock asks the kernel whether anybody disciplines its clock.
func kernelClock() (synced bool, off time.Duration, err error) {
	var t unix.Timex
	if _, err := unix.Adjtimex(&t); err != nil {
		return false, 0, fmt.Errorf("cannot read the clock status from the kernel: %w", err)
	}
	return t.Status&unix.STA_UNSYNC == 0, time.Duration(t.Maxerror) * time.Microsecond, nil
}

// doctorScreen shows what is wrong first, then what to write.
func doctorScreen(r *doctor.Report, host string, st table.Style) []string {
	if host == "" {
		host = "this machine"
	}
	lines := []string{units.Count(r.Conns) + " connections on " + table.Safe(host) + " need " + units.Bytes(r.MemoryBytes) +
		" and " + units.Count(r.Descriptors) + " file descriptors", ""}
	sorted := slices.Clone(r.Findings)
	slices.SortStableFunc(sorted, func(a, b doctor.Finding) int { return gravity(b.State) - gravity(a.State) })
	g := &table.Grid{Columns: []table.Column{{Head: ""}, {Head: "CHECK"}, {Head: "HAVE", Flex: true}, {Head: "NEED", Flex: true}}}
	for _, f := range sorted {
		g.Rows = append(g.Rows, []table.Text{{S: string(f.State), Mark: stateMark(f.State)}, {S: f.Check}, {S: table.Safe(f.Have)}, {S: f.Need}})
	}
	lines = append(lines, g.Lines(st.Columns(false), st)...)
	for _, f := range sorted {
		if f.Why != "" {
			lines = append(append(lines, ""), table.Wrap(f.Check+": "+table.Safe(f.Why), "  ", table.Columns)...)
		}
	}
	return append(lines, remedies(sorted)...)
}

func gravity(s doctor.State) int {
	return slices.Index([]doctor.State{doctor.Fine, doctor.Unknown, doctor.Warn, doctor.Stop}, s)
}

func stateMark(s doctor.State) table.Mark {
	switch s {
	case doctor.Stop:
		return table.Bad
	case doctor.Warn:
		return table.Warn
	case doctor.Fine:
		return table.Good
	}
	return table.Faint
}

// remedies lists the lines by the file they belong to.
func remedies(found []doctor.Finding) []string {
	var files []string
	byFile := map[string][]doctor.Fix{}
	for _, f := range found {
		for _, x := range f.Fixes {
			if byFile[x.File] == nil {
				files = append(files, x.File)
			}
			byFile[x.File] = append(byFile[x.File], x)
		}
	}
	if len(files) == 0 {
		return []string{"", "There is nothing to change."}
	}
	lines := []string{"", "Suggested changes (nothing has been changed):"}
	for _, file := range files {
		fixes := byFile[file]
		lines = append(lines, "", "  "+file)
		if fixes[0].Head != "" {
			lines = append(lines, "    "+fixes[0].Head)
		}
		for _, x := range fixes {
			lines = append(lines, "    "+x.Line)
		}
		lines = append(lines, "  then: "+fixes[0].Then)
	}
	return lines
}
