package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func knobListCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list runtime settings (knobs), optionally filtered by name",
		UsageText: "pushctl knob list [WORD] [--changed] [--local]",
		Description: `The VALUE column shows the value for the whole fleet. The ELSEWHERE column lists the labels, nodes and rollouts that have a different value.

  pushctl knob list
  pushctl knob list queue
  pushctl knob list --changed -o wide
  pushctl knob list --local           the values on this machine's node`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "changed", Usage: "list only the settings that someone has set explicitly"},
			localFlag(),
		},
		Action: fleetOrLocal(e, 0, 1, keeperapi.RoleRead, fleetKnobList, localKnobList),
	}
}

func fleetKnobList(f *app.Fleet, c *cli.Context) error {
	ks, err := f.Knobs(c.Context, f.Read)
	if err != nil {
		return err
	}
	if len(ks) == 0 {
		fmt.Fprintln(f.Err, "no node has joined yet, so no knobs are known; see pushctl nodes")
	}
	word, changed := c.Args().First(), c.Bool("changed")
	ks = slices.DeleteFunc(ks, func(k keeperapi.KnobInfo) bool {
		return !strings.Contains(k.Name, word) || changed && len(k.Values) == 0
	})
	v := app.Rows(ks, func() []string { return table.FleetKnobs(ks, f.Now(), f.Wide(), f.Style) })
	return f.Print(v)
}

func localKnobList(o *app.Options, nodes []*pushdapi.Client, c *cli.Context) error {
	word, changed := c.Args().First(), c.Bool("changed")
	return localKnobs(c.Context, o, nodes, func(k *pushdapi.Knob) bool {
		return strings.Contains(k.Name, word) && (!changed || k.Value != k.Default)
	})
}

func knobGetCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "show one runtime setting and its values in the fleet",
		UsageText: "pushctl knob get NAME [--local]",
		Description: `  pushctl knob get queue.messages_max
  pushctl knob get queue.messages_max -o json | jq .set
  pushctl knob get queue.messages_max --local -o json | jq -r .value`,
		Flags:        []cli.Flag{localFlag()},
		BashComplete: app.Completes(typedKnobs(0, 0)),
		Action:       fleetOrLocal(e, 1, 1, keeperapi.RoleRead, fleetKnobGet, localKnobGet),
	}
}

func fleetKnobGet(f *app.Fleet, c *cli.Context) error { return printKnob(f, c, c.Args().First()) }

func printKnob(f *app.Fleet, c *cli.Context, name string) error {
	k, err := f.Knob(c.Context, name, f.Read)
	if err != nil {
		return err
	}
	return f.Print(app.One(k, func() []string { return table.FleetKnob(k, f.Now(), f.Wide(), f.Style) }))
}

func knobDiffCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "diff", Usage: "show settings that differ from the default or between nodes",
		UsageText: "pushctl knob diff [NODE [NODE]]",
		Description: `If you name no node, the command lists every value that has been set. If you name one node, it lists that node's values that differ from the defaults. If you name two nodes, it lists the values that differ between them. Values that come from a node's flags or configuration file are marked "start". The command shows the intended values. To find nodes that actually use other values, run "pushctl knob drift".

  pushctl knob diff
  pushctl knob diff gw-3
  pushctl knob diff gw-3 gw-7`,
		BashComplete: app.Completes(func(t *app.Typing) []app.Candidate {
			if t.Flag != "" || len(t.Words) > 1 {
				return nil
			}
			return nodesInReach(t)
		}),
		Action: e.OnFleet(0, 2, keeperapi.RoleRead, knobDiff),
	}
}

func knobDiff(f *app.Fleet, c *cli.Context) error {
	ks, err := f.Knobs(c.Context, f.Read)
	if err != nil {
		return err
	}
	if c.NArg() == 0 {
		rows := setRows(ks)
		return f.Print(app.Rows(rows, func() []string { return table.Sets(rows, f.Now(), f.Wide(), f.Style) }))
	}
	a, b := c.Args().Get(0), c.Args().Get(1)
	rows, err := nodeDiff(f, c.Context, ks, a, b)
	if err != nil {
		return err
	}
	return f.Print(app.Rows(rows, func() []string { return table.NodeValues(rows, a, b, f.Wide(), f.Style) }))
}

// setRows are the values that are not the default.
func setRows(ks []keeperapi.KnobInfo) []table.SetRow {
	var rows []table.SetRow
	for _, k := range ks {
		for _, v := range k.Values {
			if v.Scope == keeperapi.Fleet && v.Value.Value == k.Default {
				continue
			}
			rows = append(rows, table.SetRow{Knob: k.Name, Scope: v.Scope, Value: v.Value.Value, Default: k.Default,
				Who: v.Who, At: v.At, Why: v.Why, Until: v.Deadline})
		}
	}
	return rows
}

// nodeDiff compares what two nodes must hold, or one with the defaults.
func nodeDiff(f *app.Fleet, ctx context.Context, ks []keeperapi.KnobInfo, a, b string) ([]table.NodeValue, error) {
	heldA, err := f.Held(ctx, a, f.Read)
	if err != nil {
		return nil, err
	}
	heldB := &keeperapi.Effective{}
	if b != "" {
		if heldB, err = f.Held(ctx, b, f.Read); err != nil {
			return nil, err
		}
	}
	return compare(ks, withStartValues(ctx, f, a, heldA.Knobs), withStartValues(ctx, f, b, heldB.Knobs)), nil
}

// withStartValues adds to the keepers' values those that a node got from its flags or its file.
func withStartValues(ctx context.Context, f *app.Fleet, name string, held map[string]keeperapi.Held) map[string]keeperapi.Held {
	if name == "" {
		return held
	}
	var knobs []pushdapi.Knob
	err := errors.New("the keepers have no --api address for this node")
	if node := f.Member(name); node != nil {
		defer node.Close()
		knobs, err = node.Knobs(ctx)
	}
	if err != nil {
		fmt.Fprintf(f.Err, "the startup values of %s are not compared: %s\n", table.Safe(name), app.Cause(err))
	}
	all := map[string]keeperapi.Held{}
	for _, k := range knobs {
		if k.Source == "config" {
			all[k.Name] = keeperapi.Held{Value: k.Value, Scope: "start"}
		}
	}
	maps.Copy(all, held)
	return all
}

// compare lists the knobs whose values differ; who holds nothing has the
// default.
func compare(ks []keeperapi.KnobInfo, a, b map[string]keeperapi.Held) []table.NodeValue {
	defaults := map[string]string{}
	for _, k := range ks {
		defaults[k.Name] = k.Default
	}
	names := map[string]bool{}
	for n := range a {
		names[n] = true
	}
	for n := range b {
		names[n] = true
	}
	var rows []table.NodeValue
	for _, n := range slices.Sorted(maps.Keys(names)) {
		r := table.NodeValue{Knob: n, A: defaults[n], B: defaults[n]}
		if h, ok := a[n]; ok {
			r.A, r.FromA = h.Value, h.Scope
		}
		if h, ok := b[n]; ok {
			r.B, r.FromB = h.Value, h.Scope
		}
		if r.A != r.B {
			rows = append(rows, r)
		}
	}
	return rows
}

func knobDriftCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "drift", Usage: "list nodes that are not using their intended settings",
		UsageText: "pushctl knob drift",
		Description: `The output also shows the cause of each difference. The node may have rejected the value, or reverted it because a --guard condition failed. The value may also have been changed locally, or may require a restart.

  pushctl knob drift`,
		Action: e.OnFleet(0, 0, keeperapi.RoleRead, knobDrift),
	}
}

func knobDrift(f *app.Fleet, c *cli.Context) error {
	ns, err := f.Nodes(c.Context, f.Read)
	if err != nil {
		return err
	}
	var rows []keeperapi.Drift
	for _, n := range ns {
		for _, d := range n.Drift {
			d.Node = n.ID
			rows = append(rows, d)
		}
	}
	return f.Print(app.Rows(rows, func() []string { return table.Drifts(rows, f.Wide(), f.Style) }))
}
