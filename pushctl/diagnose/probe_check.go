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

func probeCheckCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "check", Usage: "check which probes work on this host",
		UsageText:   "pushctl probe check",
		Description: "This command tests each probe on pushctl itself, without touching any other process. The exit status is 1 if a requirement is missing.\n\n  pushctl probe check",
		Action:      e.Here(0, 0, func(o *app.Options, c *cli.Context) error { return probeCheck(o, probe.Check(probe.Look(c.Context))) }),
	}
}

func probeCheck(o *app.Options, r probe.CheckReport) error {
	err := o.Print(&app.View{Docs: []any{&r}, Rows: app.Anys(r.Needs), Lines: func() []string { return checkScreen(&r, o.Style) }})
	if n := r.Missing(); err == nil && n > 0 {
		return fmt.Errorf("%s missing on this host; see the fixes above", units.Plural(int64(n), "requirement"))
	}
	return err
}

// checkScreen lists what there is, then what to do about the rest.
func checkScreen(r *probe.CheckReport, st table.Style) []string {
	g := &table.Grid{Columns: []table.Column{{Head: ""}, {Head: "NEED"}, {Head: "HAVE", Flex: true}, {Head: "FOR", Flex: true}}}
	var todo []string
	for _, n := range r.Needs {
		state := table.Text{S: "fine", Mark: table.Good}
		if !n.OK {
			state = table.Text{S: "missing", Mark: table.Bad}
			todo = append(append(todo, ""), table.Wrap(n.Name+": "+table.Safe(n.Have), "  ", table.Columns)...)
			todo = append(todo, table.Block("to enable "+n.For+": "+n.Do, "  ")...)
		}
		g.Rows = append(g.Rows, []table.Text{state, {S: n.Name}, {S: table.Safe(n.Have)}, {S: n.For}})
	}
	lines := append([]string{"probes on Linux " + table.Safe(r.Kernel), ""}, g.Lines(st.Columns(false), st)...)
	if todo == nil {
		return append(lines, "", "All probes work on this host.")
	}
	return append(lines, todo...)
}
