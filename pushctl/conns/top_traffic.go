package conns

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// trafficCommands are the subcommands of top that rank the server API's traffic.
func trafficCommands(e *app.Env) []*cli.Command {
	return []*cli.Command{
		trafficCommand(e, pushdapi.TrafficTokens, "list the tokens that publish most", "A message to several users counts once for each. Callers on the node's own machine appear as (none)."),
		trafficCommand(e, pushdapi.TrafficGroups, "list the groups that get the most messages", "Each node tracks its 1,024 busiest groups. With more groups than that, the counts of quiet ones are too low."),
		trafficCommand(e, pushdapi.TrafficRefusals, "list refused API calls by token and error code", "The code token is HTTP status 401. A revoked token keeps its name; a secret that the node does not know appears as (unknown)."),
	}
}

func trafficCommand(e *app.Env, of, usage, description string) *cli.Command {
	every := &app.Seconds{}
	return &cli.Command{
		Name: of, Usage: usage, UsageText: "pushctl top " + of + " [--window S] [-n N] [-w [SECONDS]]",
		Description: description + " The rows of all nodes are added up.\n\n  pushctl top " + of + "\n  pushctl top " + of + " --window 100 -n 5",
		Flags: []cli.Flag{
			app.ChoiceFlag("window", "sort by the rate over the last `S` seconds: 1, 10 or 100", "10", []string{"1", "10", "100"}),
			&cli.IntFlag{Name: "n", Usage: "at most `N` rows", Value: 20},
			app.WatchFlag(every),
		},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			if c.Int("n") < 1 {
				return app.Usagef("-n %d: want at least 1", c.Int("n"))
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			return o.Show(c.Context, every.D, func(ctx context.Context) (*app.View, error) {
				a := app.Ask(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) ([]pushdapi.TrafficRow, error) {
					rows, err := node.Traffic(ctx, of)
					if app.IsNotFound(err) {
						err = errors.New("this release of pushd does not count its traffic; upgrade it")
					}
					return rows, err
				})
				if len(a.Vals) == 0 {
					return nil, a.Err()
				}
				rows := rankTraffic(slices.Concat(a.Vals...), c.Int("window"), c.Int("n"))
				return app.Rows(rows, func() []string { return table.Traffic(of, rows, o.Wide(), o.Style) }), a.Err()
			})
		}),
	}
}

// rankTraffic adds up the rows of all nodes, and returns the n with the highest rate over a window.
func rankTraffic(rows []pushdapi.TrafficRow, window, n int) []pushdapi.TrafficRow {
	sums := map[[2]string]pushdapi.TrafficRow{}
	for _, r := range rows {
		key := [2]string{r.Name, r.Code}
		s := sums[key]
		r.Total, r.Rate = r.Total+s.Total, pushdapi.Windows{S1: r.Rate.S1 + s.Rate.S1, S10: r.Rate.S10 + s.Rate.S10, S100: r.Rate.S100 + s.Rate.S100}
		sums[key] = r
	}
	ranked := slices.SortedFunc(maps.Values(sums), func(a, b pushdapi.TrafficRow) int {
		return cmp.Or(cmp.Compare(b.Rate.Of(window), a.Rate.Of(window)), cmp.Compare(b.Total, a.Total), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Code, b.Code))
	})
	return ranked[:min(n, len(ranked))]
}
