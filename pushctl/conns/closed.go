package conns

import (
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
		Name: "closed", Category: "everyday", Usage: "list closed connections and why they were closed",
		UsageText: "pushctl closed [--reason REASON] [--group-by LABEL] [-n N]",
		Description: `The node keeps a separate list of recently closed connections for each close reason. Normal disconnects therefore cannot push slow clients out of the output. The LEFT column shows how many messages were still queued when the connection closed.

  pushctl closed --reason slow
  pushctl closed --app shop --group-by client
  pushctl closed -n 200 -o csv > closed.csv`,
		Flags: append([]cli.Flag{
			app.ChoiceFlag("reason", "show only connections closed for `REASON`: "+strings.Join(push.CloseReasonNames(), ", "), "", push.CloseReasonNames()),
			&cli.IntFlag{Name: "n", Usage: "show at most `N` rows", Value: 50},
			&cli.StringFlag{Name: "socket", Usage: "show only the client with the socket `ID`"},
		}, selectionFlags(append(pushdapi.Groupings(), "reason", "node"))...),
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			selection, err := pushdapi.ParseSelection(c.String)
			if err != nil {
				return app.Misuse(err)
			}
			if c.Int("n") < 1 {
				return app.Usagef("-n %d: expected at least 1", c.Int("n"))
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			q := closedQuery{selection, c.String("reason"), c.String("group-by"), c.Int("n")}
			return o.Show(c.Context, 0, func(ctx context.Context) (*app.View, error) { return closedLook(ctx, o, nodes, q) })
		}),
	}
}

type closedQuery struct {
	selection       pushdapi.Selection
	reason, groupBy string
	n               int
}

// closedPerNode is the number of each node's latest closes that --group-by counts.
const closedPerNode = 10_000

func closedLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, q closedQuery) (*app.View, error) {
	n := q.n
	if q.groupBy != "" {
		n = closedPerNode
	}
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) ([]table.ClosedRow, error) {
		rows, err := c.SelectClosed(ctx, q.selection, q.reason, n)
		if err != nil {
			return nil, explainOldNode(err)
		}
		node := app.NodeName(ctx, c)
		out := make([]table.ClosedRow, len(rows))
		for i, r := range rows {
			out[i] = table.ClosedRow{Node: node, ClosedRow: r}
		}
		return out, nil
	})
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	rows := slices.Concat(a.Vals...)
	slices.SortStableFunc(rows, func(a, b table.ClosedRow) int { return b.At.Compare(a.At) })
	if q.groupBy != "" {
		buckets := table.GroupClosed(rows, q.groupBy, q.n)
		return app.Rows(buckets, func() []string { return table.ClosedBuckets(buckets, len(rows), q.groupBy, o.Now(), o.Wide(), o.Style) }), a.Err()
	}
	rows = rows[:min(q.n, len(rows))]
	return app.Rows(rows, func() []string {
		if len(rows) == 0 && !q.selection.All() {
			return []string{"no recently closed connection matches"}
		}
		return table.Closed(rows, a.Asked > 1, q.reason, o.Now(), o.Wide(), o.Style)
	}), a.Err()
}
