package fleet

import (
	"context"
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Rebalance evens out the connections of nodes.
func Rebalance(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "rebalance", Category: "change", Usage: "move clients from busy nodes to other nodes",
		UsageText: "pushctl rebalance [--rate N/s] [--dry-run]",
		Description: `After a restart, a node has few clients, because they have moved to the other nodes. Each node with more connections than the average asks its surplus clients to reconnect elsewhere, at the rate given with --rate. The node that they reconnect to depends on your load balancer, or on the address that the clients use. A node within 5 % of the average keeps its clients. Nodes that are draining or not serving are ignored.

  pushctl rebalance --dry-run
  pushctl rebalance --rate 200/s`,
		Flags: []cli.Flag{rateFlag(), &cli.BoolFlag{Name: "dry-run", Usage: "show the plan, but move no clients"}},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			rate, err := readRate(c)
			if err != nil {
				return err
			}
			nodes, err := o.AllClients(c.Context)
			if err != nil {
				return err
			}
			return rebalance(c.Context, o, nodes, rate, c.Bool("dry-run"))
		}),
	}
}

// given is the document of rebalance, for each node.
type given struct {
	Node        string `json:"node"`
	Connections int64  `json:"connections"`
	Gives       int64  `json:"gives"`
}

func rebalance(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, rate float64, dry bool) error {
	now := app.Ask(ctx, nodes, func(ctx context.Context, n *pushdapi.Client) (*pushdapi.Stats, error) { return n.Stats(ctx) })
	if err := now.Err(); err != nil { // the mean would be wrong
		return err
	}
	plan := surplus(now.Vals)
	if len(plan) < 2 {
		return errors.New("rebalance: fewer than two nodes are serving, so no clients can be moved")
	}
	var failed error
	for i, s := range now.Vals {
		give := giveOf(plan, s.Node)
		if dry || give == 0 {
			continue
		}
		got, err := nodes[now.From[i]].Drain(ctx, pushdapi.DrainOrder{Rate: rate, Connections: give})
		if err == nil && got.Again {
			err = fmt.Errorf("%s is already moving clients to other nodes; that operation continues unchanged", table.Safe(s.Node))
		}
		failed = errors.Join(failed, err)
	}
	return errors.Join(o.Print(app.Rows(plan, func() []string { return balanced(plan, rate, dry) })), failed)
}

// surplus is what each node that serves has too many, 0 up to a twentieth of the mean.
func surplus(all []*pushdapi.Stats) (plan []given) {
	sum := int64(0)
	for _, s := range all {
		if s.State == "serving" {
			plan = append(plan, given{Node: s.Node, Connections: s.Connections.Total})
			sum += s.Connections.Total
		}
	}
	for i := range plan {
		mean := (sum + int64(len(plan)) - 1) / int64(len(plan))
		if over := plan[i].Connections - mean; over > mean/20 {
			plan[i].Gives = over
		}
	}
	return plan
}

func giveOf(plan []given, node string) int64 {
	for _, g := range plan {
		if g.Node == node {
			return g.Gives
		}
	}
	return 0
}

func balanced(plan []given, rate float64, dry bool) (lines []string) {
	word := "moves"
	if dry {
		word = "would move"
	}
	for _, g := range plan {
		line := fmt.Sprintf("%s has %s", table.Safe(g.Node), units.Plural(g.Connections, "connection"))
		if g.Gives > 0 {
			line += fmt.Sprintf(" and %s %s to other nodes, at %s", word, units.Count(g.Gives), units.Rate(rate))
		}
		lines = append(lines, line)
	}
	return lines
}
