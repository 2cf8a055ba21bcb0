// Package conns has the commands that show and change what a node holds: itself
// at a glance, its connections, those that are gone, what happens to messages.
package conns

import (
	"cmp"
	"context"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Stats shows a node at a glance.
func Stats(e *app.Env) *cli.Command {
	every := &app.Seconds{}
	return &cli.Command{
		Name: "stats", Category: "everyday", Usage: "show a node's key metrics over 1, 10 and 100 s",
		UsageText: "pushctl stats [-w [SECONDS]]",
		Description: `Rates are moving averages over 1, 10 and 100 s. The rates marked "+" are the rates of newly accepted connections. The line labelled "closed" shows the rates of closed connections. With several nodes, the output has one section per node and one line with the totals for the fleet. If something is wrong, the last line suggests what to check next.

  pushctl stats
  pushctl stats -w 2
  pushctl stats -o json | jq .queued.oldest_seconds`,
		Flags: []cli.Flag{app.WatchFlag(every)},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			look := func(ctx context.Context) (*app.View, error) { return statsLook(ctx, o, nodes) }
			return o.Show(c.Context, every.D, look)
		}),
	}
}

// nodeStats is a node with the rows of it that drain slowest.
type nodeStats struct {
	*pushdapi.Stats
	drain []table.TopRow
	asked health.Exchange
}

// statsLook asks all nodes once.
func statsLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client) (*app.View, error) {
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (nodeStats, error) {
		sent := o.Now()
		s, err := c.Stats(ctx)
		if err != nil {
			return nodeStats{}, err
		}
		n := nodeStats{Stats: s, asked: health.Exchange{Sent: sent, Received: o.Now()}}
		// Only for the advice on the screen, and only if there is a queue.
		if o.ForPeople() && s.Queued.Conns > 0 {
			if t, err := c.Top(ctx, pushdapi.TopQuery{By: "drain", Window: 10, N: 100}); err == nil {
				n.drain = table.Merge([]*pushdapi.Top{t}, 0).Rows
			}
		}
		return n, nil
	})
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	all := make([]*pushdapi.Stats, len(a.Vals))
	for i, n := range a.Vals {
		all[i] = n.Stats
	}
	return app.Each(all, func() []string { return statsLines(o, a, all) }), a.Err()
}

func statsLines(o *app.Options, a *app.Answers[nodeStats], all []*pushdapi.Stats) []string {
	lines := app.Blocks(all, func(s *pushdapi.Stats) []string { return table.Stats(s, o.Wide(), o.Style) })
	var advice []string
	for _, n := range a.Vals {
		for _, s := range table.Advice(n.Stats, n.drain) {
			if a.Asked > 1 {
				s = table.Safe(n.Node) + ": " + s
			}
			advice = append(advice, table.Next(s)...)
		}
	}
	if len(a.Vals) > 1 {
		view := &health.View{Now: o.Now()}
		for _, n := range a.Vals {
			view.Nodes = append(view.Nodes, health.Node{Name: n.Node, Stats: n.Stats, Exchange: n.asked})
		}
		between := health.Compare(view)
		for _, f := range between {
			advice = append(advice, table.Next(table.Safe(cmp.Or(health.Names(f.Where), "fleet"))+": "+table.ProblemAdvice(&f.Problem))...)
		}
		lines = append(append(lines, ""), table.Fleet(all, len(a.Silent), between, o.Style)...)
	}
	if len(advice) > 0 {
		lines = append(append(lines, ""), advice...)
	}
	return lines
}
