package conns

import (
	"context"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Closed lists connections that are gone.
func Closed(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "closed", Category: "everyday", Usage: "list closed connections and why they were closed",
		UsageText: "pushctl closed [--reason REASON] [--user USER] [--group-by LABEL] [-n N]\npushctl closed -f [--reason REASON] [--user USER] [-n N] [--for TIME]",
		Description: `The node keeps a separate list of recently closed connections for each close reason. Normal disconnects therefore cannot push slow clients out of the output. The LEFT column shows how many messages were still queued when the connection closed.

With -f, the command prints the closes and refusals of the whole fleet as they happen, except completed long polls. It prints at most -n entries per second (default: 20; at most 1,000), shared among the reasons, and counts the rest. The user of a refused client is the name that the client claimed. The exit status after --for is 3 if a node could not take part.

  pushctl closed --reason slow
  pushctl closed -f --for 2s
  pushctl closed --app shop --group-by client
  pushctl closed -n 200 -o csv > closed.csv`,
		Flags: append([]cli.Flag{
			app.ChoiceFlag("reason", "show only connections closed for `REASON`: "+strings.Join(push.CloseReasonNames(), ", "), "", push.CloseReasonNames()),
			&cli.IntFlag{Name: "n", Usage: "show at most `N` rows", Value: 50},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "print closes and refusals as they happen"},
			&cli.GenericFlag{Name: "for", Usage: "follow, and stop after `TIME`", Value: &app.Span{}},
			&cli.StringFlag{Name: "user", Usage: "show only connections of `USER`"},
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
			q := closedQuery{selection: selection, reason: c.String("reason"), groupBy: c.String("group-by"), user: c.String("user"), n: c.Int("n")}
			if c.Bool("follow") || c.IsSet("for") {
				if !c.IsSet("n") {
					q.n = feedRows
				}
				return followClosed(c.Context, o, q)
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			return o.Show(c.Context, 0, func(ctx context.Context) (*app.View, error) {
				v, err := closedLook(ctx, o, nodes, q)
				if err == nil && len(v.Rows) == 0 { // the closes of an application outlast its removal
					err = checkApp(ctx, nodes, selection.App)
					if err != nil {
						return nil, err
					}
				}
				return v, err
			})
		}),
	}
}

type closedQuery struct {
	selection       pushdapi.Selection
	reason, groupBy string
	user            string
	search          string // a part of the user, connection ID, reason or detail
	n               int
}

// matches applies the filters that the nodes do not apply.
func (q *closedQuery) matches(r *pushdapi.ClosedRow) bool {
	return (q.user == "" || q.user == r.User || q.user == r.ClaimedUser) && found(q.search, r.User, r.ClaimedUser, r.Conn, r.Reason, r.Detail)
}

// closedPerNode is the number of each node's latest closes that are grouped or searched.
const closedPerNode = 10_000

func closedLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, q closedQuery) (*app.View, error) {
	n := q.n
	if q.groupBy != "" || q.user != "" || q.search != "" {
		n = closedPerNode
	}
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) ([]table.ClosedRow, error) {
		rows, err := c.SelectClosed(ctx, q.selection, q.reason, n)
		if err != nil {
			return nil, err
		}
		rows = slices.DeleteFunc(rows, func(r pushdapi.ClosedRow) bool { return !q.matches(&r) })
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
		if len(rows) == 0 && (!q.selection.All() || q.user != "" || q.search != "") {
			return []string{"no recently closed connection matches"}
		}
		return table.Closed(rows, a.Asked > 1, q.reason, o.Now(), o.Wide(), o.Style)
	}), a.Err()
}
