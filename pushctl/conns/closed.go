package conns

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Closed lists connections that are gone.
func Closed(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "closed", Category: "inspect", Usage: "list closed connections and why they were closed",
		UsageText: "pushctl closed [--reason REASON] [-n N]",
		Description: `The node keeps a separate list of recently closed connections for each close reason. Normal disconnects therefore cannot push slow clients out of the output. The LEFT column shows how many messages were still queued when the connection closed.

  pushctl closed --reason slow
  pushctl closed -n 200 -o csv > closed.csv`,
		Flags: []cli.Flag{
			app.ChoiceFlag("reason", "show only connections closed for `REASON`: "+strings.Join(push.CloseReasonNames(), ", "), "", push.CloseReasonNames()),
			&cli.IntFlag{Name: "n", Usage: "show at most `N` rows", Value: 50},
		},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			reason := c.String("reason")
			if c.Int("n") < 1 {
				return app.Usagef("-n %d: expected at least 1", c.Int("n"))
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			return closed(c.Context, o, nodes, reason, c.Int("n"))
		}),
	}
}

func closed(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, reason string, n int) error {
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) ([]table.ClosedRow, error) {
		rows, err := c.Closed(ctx, reason, n)
		if err != nil {
			return nil, err
		}
		node := app.NodeName(ctx, c)
		out := make([]table.ClosedRow, len(rows))
		for i, r := range rows {
			out[i] = table.ClosedRow{Node: node, ClosedRow: r}
		}
		return out, nil
	})
	if len(a.Vals) == 0 {
		return a.Err()
	}
	rows := slices.Concat(a.Vals...)
	slices.SortStableFunc(rows, func(a, b table.ClosedRow) int { return b.At.Compare(a.At) })
	rows = rows[:min(n, len(rows))]
	v := app.Rows(rows, func() []string { return table.Closed(rows, a.Asked > 1, reason, o.Now(), o.Wide(), o.Style) })
	return cmp.Or(o.Print(v), a.Err())
}
