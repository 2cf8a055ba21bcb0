// Package fleet has the commands that ask keepers: knob, nodes and keeper.
package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Knob reads and turns knobs.
func Knob(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "knob", Category: "everyday", Usage: "read and change the fleet's runtime settings (knobs)",
		UsageText: "pushctl knob list|get|set|…",
		Description: `A knob is a setting that you can change while the nodes are running. Each knob has an allowed range and a risk level. The keepers (the fleet's control plane) store the values. A value can apply to the whole fleet, to all nodes with a certain label, or to a single node.

  pushctl knob list queue
  pushctl knob set queue.messages_max 256 --on app=shop --for 1h --why INC-311
  pushctl knob set queue.messages_max 256 --plan 1,5%,25%,all --soak 1m \
      --guard 'drops.10s < 5/s'
  pushctl knob explain queue.messages_max --node gw-3
  pushctl knob set queue.messages_max 256 --local   one node, without keepers`,
		Subcommands: []*cli.Command{
			knobListCommand(e), knobGetCommand(e), knobSetCommand(e), knobUnsetCommand(e), knobExplainCommand(e),
			knobHistoryCommand(e), knobRollbackCommand(e), knobFreezeCommand(e), knobThawCommand(e), knobFreezesCommand(e),
			knobWatchCommand(e), knobRolloutCommand(e), knobDiffCommand(e), knobDriftCommand(e),
			knobEditCommand(e), knobExportCommand(e), knobImportCommand(e),
		},
	}
}

func localFlag() cli.Flag {
	return &cli.BoolFlag{Name: "local", Usage: "bypass the keepers and use this machine's node, or the nodes given with --node"}
}

// fleetOrLocal is the action of a knob command that asks keepers, or with
// --local nodes themselves. What only looks does so for --node too.
func fleetOrLocal(e *app.Env, least, most int, need keeperapi.Role, over func(*app.Fleet, *cli.Context) error,
	at func(*app.Options, []*pushdapi.Client, *cli.Context) error) cli.ActionFunc {
	ask := e.OnFleet(least, most, need, func(f *app.Fleet, c *cli.Context) error {
		return f.WithNode(c.Context, func() error { return over(f, c) })
	})
	direct := e.On(least, most, func(o *app.Options, c *cli.Context) error {
		nodes, err := o.Clients(c.Context)
		if err != nil {
			return err
		}
		return at(o, nodes, c)
	})
	return func(c *cli.Context) error {
		if c.Bool("local") || need == keeperapi.RoleRead && c.IsSet("node") {
			return direct(c)
		}
		return ask(c)
	}
}

func localKnobs(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, want func(*pushdapi.Knob) bool) error {
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) ([]table.KnobRow, error) {
		ks, err := c.Knobs(ctx)
		if err != nil {
			return nil, err
		}
		node := app.NodeName(ctx, c)
		rows := []table.KnobRow{}
		for _, k := range ks {
			if want(&k) {
				rows = append(rows, table.KnobRow{Node: node, Knob: k})
			}
		}
		return rows, nil
	})
	if len(a.Vals) == 0 {
		return a.Err()
	}
	rows := slices.Concat(a.Vals...)
	slices.SortStableFunc(rows, func(a, b table.KnobRow) int { return strings.Compare(a.Name, b.Name) })
	return cmp.Or(o.Print(app.Rows(rows, func() []string { return table.Knobs(rows, o.Wide(), o.Style) })), a.Err())
}

func localKnobGet(o *app.Options, nodes []*pushdapi.Client, c *cli.Context) error {
	name := c.Args().First()
	a := app.Ask(c.Context, nodes, func(ctx context.Context, c *pushdapi.Client) (*table.KnobRow, error) {
		k, err := c.Knob(ctx, name)
		if err != nil {
			return nil, err
		}
		return &table.KnobRow{Node: app.NodeName(ctx, c), Knob: *k}, nil
	})
	if len(a.Vals) == 0 {
		return knobHint(a.Err())
	}
	return cmp.Or(o.Print(app.Each(a.Vals, func() (lines []string) {
		for _, k := range a.Vals {
			lines = append(lines, table.Knob(k, o.Now(), o.Style)...)
		}
		return lines
	})), a.Err())
}

// knobHint says where the names are when one is not known.
func knobHint(err error) error {
	if e, ok := errors.AsType[*pushdapi.Error](err); ok && e.Status == 404 && !strings.Contains(e.Message, "knob list") {
		return app.Advise(e, "  list knobs        pushctl knob list --local")
	}
	return err
}

// changeRow is what one node changed.
type changeRow struct {
	Node string `json:"node"`
	*pushdapi.KnobChange
	unit string
}

func knobSet(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, name string, set pushdapi.KnobSet) error {
	if len(nodes) > 1 && !set.DryRun {
		dry := set
		dry.DryRun = true
		a := turn(ctx, nodes, name, dry)
		if err := a.Err(); err != nil {
			return fmt.Errorf("nothing was changed: %w", knobHint(err))
		}
		if o.ForPeople() {
			fmt.Fprintf(o.Out, "pre-flight  %d of %d nodes accept\n", len(a.Vals), a.Asked)
		}
	}
	a := turn(ctx, nodes, name, set)
	if len(a.Vals) == 0 {
		return knobHint(a.Err())
	}
	return cmp.Or(o.Print(app.Each(a.Vals, func() (lines []string) {
		for _, r := range a.Vals {
			lines = append(lines, table.KnobChange(r.Node, r.KnobChange, r.unit))
		}
		return lines
	})), a.Err())
}

// turn sets a knob on all nodes.
func turn(ctx context.Context, nodes []*pushdapi.Client, name string, set pushdapi.KnobSet) *app.Answers[changeRow] {
	return app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (changeRow, error) {
		ch, err := c.SetKnob(ctx, name, set)
		if err != nil {
			return changeRow{}, err
		}
		r := changeRow{Node: app.NodeName(ctx, c), KnobChange: ch}
		if k, err := c.Knob(ctx, name); err == nil && k.Type == "int" {
			r.unit = k.Unit
		}
		return r, nil
	})
}
