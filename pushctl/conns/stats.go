// Package conns has the commands that show and change what a node holds: itself
// at a glance, its connections, those that are gone, what happens to messages.
package conns

import (
	"cmp"
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/text/units"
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
		Description: `Rates are moving averages over 1, 10 and 100 s. The rates marked "+" are the rates of newly accepted connections. The line labelled "closed" shows the rates of closed connections. With several nodes, the output shows the totals and then a line for each node, the worst first, as far as they fit on the screen. For the details, select a node with --node, or use -o wide. If something is wrong, the last line suggests what to check next.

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
	details := func() []string {
		return app.Blocks(all, func(s *pushdapi.Stats) []string { return table.Stats(s, o.Wide(), o.Style) })
	}
	if len(all) == 1 {
		return paragraphs(details(), slices.Concat(nodeAdvice(a)...))
	}
	view := &health.View{Now: o.Now()}
	for _, n := range a.Vals {
		view.Nodes = append(view.Nodes, health.Node{Name: n.Node, Stats: n.Stats, Exchange: n.asked})
	}
	between := health.Compare(view)
	advice := nodeAdvice(a)
	for _, f := range between {
		advice = append(advice, table.Next(table.Safe(cmp.Or(health.Names(f.Where), "fleet"))+": "+table.ProblemAdvice(&f.Problem)))
	}
	total := table.Fleet(all, len(a.Silent), between, o.Style)
	if o.Wide() {
		return paragraphs(total, details(), slices.Concat(advice...))
	}
	_, height := o.Size()
	free := height - len(total) - 3 // two empty lines, and the shell's prompt
	shown := firstAdvice(advice, free-min(len(all)+1, nodeLinesMin))
	return paragraphs(total, table.FleetNodes(all, free-len(shown), o.Style), shown)
}

// nodeLinesMin is the part of the screen that advice leaves to the table of nodes.
const nodeLinesMin = 5

// nodeAdvice returns the lines of each piece of advice, that of the worst node first.
func nodeAdvice(a *app.Answers[nodeStats]) (advice [][]string) {
	drains := map[*pushdapi.Stats][]table.TopRow{}
	var all []*pushdapi.Stats
	for _, n := range a.Vals {
		all, drains[n.Stats] = append(all, n.Stats), n.drain
	}
	for _, s := range table.WorstNodesFirst(all) {
		for _, text := range table.Advice(s, drains[s]) {
			if a.Asked > 1 {
				text = table.Safe(s.Node) + ": " + text
			}
			advice = append(advice, table.Next(text))
		}
	}
	return advice
}

// firstAdvice returns as much advice as fits in height lines, and at least one piece.
func firstAdvice(advice [][]string, height int) (lines []string) {
	if all := slices.Concat(advice...); len(all) <= height {
		return all
	}
	for i, piece := range advice {
		if i > 0 && len(lines)+len(piece) >= height {
			return append(lines, "…and "+units.Plural(len(advice)-i, "more finding")+": pushctl stats -o wide")
		}
		lines = append(lines, piece...)
	}
	return lines
}

// paragraphs puts an empty line between the parts that have lines.
func paragraphs(parts ...[]string) []string {
	parts = slices.DeleteFunc(parts, func(lines []string) bool { return len(lines) == 0 })
	return app.Blocks(parts, func(lines []string) []string { return lines })
}
