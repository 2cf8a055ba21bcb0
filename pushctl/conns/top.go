package conns

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/outside"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Top shows the worst connections.
func Top(e *app.Env) *cli.Command {
	every := &app.Seconds{}
	selection := selectionFlags(pushdapi.Groupings())
	return &cli.Command{
		Name: "top", Category: "everyday", Usage: "list the slowest connections",
		UsageText: "pushctl top [--by COLUMN] [--window S] [--where EXPR] [-n N] [-w [SECONDS]]\n" +
			"pushctl top --pid P|--unit NAME [--port N,…] [--by COLUMN] [-n N] [-w]\n" +
			"pushctl top tokens|groups|users|apps|addresses|refusals",
		Description: `The WAIT column shows how old the messages are when the client gets them, wherever they have waited. BYTES includes data that the client has not acknowledged. LOST/s also counts gaps, and the messages of groups that the client was refused. The DRAIN column estimates the time until the queue is empty. It shows "never" if the queue is growing, and "unsure" if the data is inconclusive. It shows "silent" for a client that does not answer, such as a sleeping phone. Silent clients rank below the slow readers; list them with "--by silent".

The filter expression EXPR can use these fields: ` + app.List(column.Fields(), "and") + `. Numbers in the expression may have a unit, as in "5s".

With --pid or --unit, the command inspects any server on this host by reading the kernel's socket statistics. It then counts bytes instead of messages, and cannot see queues inside the server.

  pushctl top --by wait -n 4
  pushctl top groups
  pushctl top --app shop --group-by client
  pushctl top --where 'proto == "sse" and wait > 5s'
  pushctl top -w                live view; ? lists the keys
  pushctl top --pid 4711 -w     nginx, mosquitto or any other server`,
		Flags: app.Flags([]cli.Flag{
			app.ChoiceFlag("by", "sort by `COLUMN`, worst first: "+strings.Join(column.Sortable(), ", "), column.Default, column.Sortable()),
			app.ChoiceFlag("window", "show rates over the last `S` seconds: 1, 10 or 100", "10", []string{"1", "10", "100"}),
			&cli.StringFlag{Name: "where", Usage: "show only connections for which `EXPR` is true"},
			&cli.IntFlag{Name: "n", Usage: "show at most `N` rows", Value: 20},
			app.WatchFlag(every),
		}, selection, outside.Flags(), outside.MaxCPUFlag()),
		Subcommands: trafficCommands(e), HideHelpCommand: true,
		Action: outside.Or(e.Here(0, 0, func(o *app.Options, c *cli.Context) error {
			for _, flag := range selection {
				if name := flag.Names()[0]; c.IsSet(name) {
					return app.Usagef("--%s needs a pushd node; it cannot be used with --pid or --unit", name)
				}
			}
			return outside.Top(o, c, every.D)
		}), e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			q := pushdapi.TopQuery{By: c.String("by"), Window: c.Int("window"), N: c.Int("n"), Where: c.String("where")}
			if q.N < 1 {
				return app.Usagef("-n %d: expected at least 1", q.N)
			}
			selected, err := pushdapi.ParseSelection(c.String)
			if err != nil {
				return app.Misuse(err)
			}
			q.Select, q.GroupBy = selected, c.String("group-by")
			if order := column.BucketOrder(q.By); q.GroupBy != "" && order != q.By {
				return app.Usagef("--by %s cannot rank the totals of --group-by: use --by %s", q.By, order)
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			err = checkApp(c.Context, nodes, selected.App)
			if err != nil {
				return err
			}
			look := func(ctx context.Context) (*app.View, error) { return topLook(ctx, o, nodes, q) }
			if filtered := q.Where != "" || !selected.All(); filtered && !c.IsSet("by") && o.ForPeople() {
				look = func(ctx context.Context) (*app.View, error) { return matchesLook(ctx, o, nodes, q) }
			}
			if every.D > 0 && o.Terminal && o.ForPeople() {
				return topLive(c.Context, o, nodes, q, every.D)
			}
			return o.Show(c.Context, every.D, look)
		})),
	}
}

// bucketsPerNode is the number of buckets from each node that add up to the totals of a fleet.
const bucketsPerNode = 1000

// gatherTop asks all nodes for their worst connections.
func gatherTop(ctx context.Context, nodes []*pushdapi.Client, q pushdapi.TopQuery) *app.Answers[*pushdapi.Top] {
	if q.GroupBy != "" && len(nodes) > 1 {
		q.N = bucketsPerNode
	}
	return app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Top, error) {
		top, err := c.Top(ctx, q)
		return top, err
	})
}

func topLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, q pushdapi.TopQuery) (*app.View, error) {
	a := gatherTop(ctx, nodes, q)
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	merged := table.Merge(a.Vals, q.N)
	if q.GroupBy != "" {
		return app.Rows(merged.Buckets, func() []string { return table.TopBuckets(merged, q.GroupBy, o.Wide(), o.Style) }), a.Err()
	}
	return &app.View{Docs: app.Anys(a.Vals), Rows: app.Anys(merged.Rows),
		Lines: func() []string { return table.Top(merged, o.Wide(), o.Style) }}, a.Err()
}

// matchesLook lists the busiest connections that match a filter, if none of them is waiting.
func matchesLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, q pushdapi.TopQuery) (*app.View, error) {
	v, err := topLook(ctx, o, nodes, q)
	if err != nil || len(v.Rows) > 0 {
		return v, err
	}
	q.By = "out"
	return topLook(ctx, o, nodes, q)
}
