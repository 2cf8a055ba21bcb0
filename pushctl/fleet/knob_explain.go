package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// inEffectWait limits how long the keepers' explanation of a knob waits for the node's.
const inEffectWait = 2 * time.Second

func knobExplainCommand(e *app.Env) *cli.Command {
	fromKeepers := e.OnFleet(1, 1, keeperapi.RoleRead, knobExplain)
	fromNodes := e.On(0, 1, explainSettings)
	return &cli.Command{
		Name: "explain", Usage: "show where each setting of a node gets its value from",
		UsageText: "pushctl knob explain [NAME] [--node NODE] [--local]",
		Description: `Without NAME, the command lists the start settings and knobs that are not at their default, each with its value in effect, its source and the values that it overrides. "-o wide" and "-o json" list all. From highest to lowest priority, the sources are a knob or item of the keepers, a flag, a variable (from /etc/default/pushd), the item "settings", the configuration file and the default.

NAME is a knob, an item, or the key, variable or flag of a start setting. Write a flag without its dashes. For a knob or an item, the command also shows its value in each scope. From highest to lowest priority, the scopes are "canary" (a running rollout), "node", "group" (nodes with a label; the newest value applies) and "fleet".

  pushctl knob explain
  pushctl knob explain listen_tls
  pushctl knob explain state-dir
  pushctl knob explain queue.messages_max --node gw-3`,
		// Not the global --node: a node is called by its name here.
		Flags: []cli.Flag{&cli.StringFlag{Name: "node", Usage: "explain the value on `NODE`"},
			&cli.BoolFlag{Name: "local", Usage: "ask only the nodes, also if NAME is a knob"}},
		BashComplete: app.Completes(func(t *app.Typing) []app.Candidate {
			if t.Flag == "node" {
				return nodesInReach(t)
			}
			return typedKnobs(0, 0)(t)
		}),
		Action: func(c *cli.Context) error {
			if c.NArg() == 0 || c.Bool("local") {
				return fromNodes(c)
			}
			return fromKeepers(c)
		},
	}
}

func knobExplain(f *app.Fleet, c *cli.Context) error {
	name := c.Args().First()
	if item := keeperapi.ConfigPrefix + name; configitem.IsKnob(item) && declared(name) == nil {
		name = item
	}
	err := explainScopes(f, c, name)
	refusal, ok := errors.AsType[*keeperapi.Error](err)
	if !ok || refusal.Code != keeperapi.CodeUnknownKnob {
		return err
	}
	o, nodeErr := f.Env.Options(c)
	if nodeErr != nil {
		return err
	}
	rows, nodeErr := settingRows(c.Context, o, c.String("node"), c.Args().First())
	if len(rows) == 0 {
		return app.Advise(err, "  start settings    pushctl knob explain -o wide")
	}
	return cmp.Or(printSettings(o, rows, true), nodeErr)
}

// explained is a knob as the keepers and the node see it.
type explained struct {
	*keeperapi.Explain
	InEffect *pushdapi.Setting `json:"in_effect,omitempty"` // nil if the node has not responded
}

func explainScopes(f *app.Fleet, c *cli.Context, name string) error {
	node := c.String("node")
	if node == "" {
		nodes, err := f.Nodes(c.Context, f.Read)
		if err != nil {
			return err
		}
		if len(nodes) != 1 {
			return printKnob(f, c, name)
		}
		node = nodes[0].ID
	}
	x, err := f.Explain(c.Context, name, node, f.Read)
	if err != nil {
		return err
	}
	doc := explained{x, inEffect(f, c, node, name)}
	return f.Print(app.One(doc, func() []string {
		return append(table.Explain(x, f.Now(), f.Style), table.InEffect(doc.InEffect)...)
	}))
}

// inEffect returns nil if the node cannot tell, because the keepers' explanation is useful without it.
func inEffect(f *app.Fleet, c *cli.Context, node, name string) *pushdapi.Setting {
	ctx, cancel := context.WithTimeout(c.Context, inEffectWait)
	defer cancel()
	o, err := f.Env.Options(c)
	if err != nil {
		return nil
	}
	rows, _ := settingRows(ctx, o, node, name)
	if len(rows) == 0 {
		return nil
	}
	return &rows[0].Setting
}

func explainSettings(o *app.Options, c *cli.Context) error {
	name := c.Args().First()
	rows, err := settingRows(c.Context, o, c.String("node"), name)
	if len(rows) == 0 {
		return cmp.Or(err, fmt.Errorf("there is no setting %.100q: see pushctl knob explain -o wide", name))
	}
	return cmp.Or(printSettings(o, rows, name != "" || o.Wide()), err)
}

// printSettings begins with the declaration if the rows are those of one start setting.
func printSettings(o *app.Options, rows []table.SettingRow, withDefaults bool) error {
	return o.Print(app.Rows(rows, func() (lines []string) {
		if k := nodeconfig.Find(rows[0].Name); k != nil && k.Name == rows[len(rows)-1].Name {
			lines = table.Declaration(k)
		}
		return append(lines, table.Settings(rows, withDefaults, o.Style)...)
	}))
}

// declared returns the start setting that has a key, flag or variable, such as auth.mode, auth or PUSHD_AUTH, or nil.
func declared(name string) *nodeconfig.Key {
	for _, k := range nodeconfig.Keys() {
		if spelling(name) == spelling(k.Name) || spelling(name) == spelling(k.Flag) {
			return &k
		}
	}
	return nil
}

func spelling(name string) string {
	return strings.NewReplacer(".", "_", "-", "_").Replace(strings.TrimPrefix(strings.TrimLeft(strings.ToLower(name), "-"), "pushd_"))
}

// settingRows asks one node, or all selected nodes, for one setting or all. It can return rows and an error.
func settingRows(ctx context.Context, o *app.Options, node, name string) ([]table.SettingRow, error) {
	if k := declared(name); k != nil {
		name = k.Name
	}
	nodes, err := o.NearestClients(ctx)
	if err == nil {
		nodes, err = app.Called(ctx, nodes, node)
	}
	if err != nil && node == "" {
		return nil, err
	}
	if err != nil {
		nodes = []*pushdapi.Client{o.Client(node)}
	}
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (rows []table.SettingRow, err error) {
		all, err := c.Settings(ctx)
		if err != nil {
			return nil, err
		}
		node := app.NodeName(ctx, c)
		for _, s := range all {
			if name == "" || spelling(s.Name) == spelling(name) {
				rows = append(rows, table.SettingRow{Node: node, Setting: s})
			}
		}
		return rows, nil
	})
	rows := slices.Concat(a.Vals...)
	slices.SortStableFunc(rows, func(a, b table.SettingRow) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node))
	})
	return rows, a.Err()
}
