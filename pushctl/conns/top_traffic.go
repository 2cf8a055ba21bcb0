package conns

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// The values of --by.
const (
	byMessages   = "messages"
	byReconnects = "reconnects"
	byMembers    = "members"
)

// ranking is a subcommand of top that ranks names.
type ranking struct {
	name, usage, description string
	of                       string // kind of traffic
	by, byOf                 string // the other value of --by, if there is one, and its kind of traffic
}

// trafficCommands are the subcommands of top that rank tokens, groups, users, applications and addresses.
func trafficCommands(e *app.Env) (all []*cli.Command) {
	const reconnects = "The reconnect count is the number of closed connections, excluding completed long polls."
	for _, r := range []ranking{
		{name: "tokens", of: pushdapi.TrafficTokens, usage: "list the API tokens that publish the most messages",
			description: `A message to several users counts once per user. Callers on the node's own machine need no token and are listed as "(none)".`},
		{name: "groups", of: pushdapi.TrafficGroups, by: byMembers, byOf: pushdapi.TrafficGroups, usage: "list the busiest or the largest groups",
			description: "The MEMBERS column shows the number of connections in the group. Each node reports its 1,024 busiest and 1,024 largest groups. If a node has more groups than that, the totals for quiet or small groups may be too low."},
		{name: "users", of: pushdapi.TrafficUsers, by: byReconnects, byOf: pushdapi.TrafficUserCloses, usage: "list the users with the most messages or reconnects",
			description: "Each node tracks its 1,024 busiest users. At high publish rates, message counts are estimated from a sample. " + reconnects},
		{name: "apps", of: pushdapi.TrafficApps, by: byReconnects, byOf: pushdapi.TrafficAppCloses, usage: "list the applications with the most messages or reconnects",
			description: "Each message is attributed to the application of its target user or group. At high publish rates, message counts are estimated from a sample. " + reconnects},
		{name: "addresses", of: pushdapi.TrafficAddressCloses, usage: "list the client addresses that reconnect most often",
			description: "Each node tracks its 1,024 busiest IP addresses. " + reconnects + " Refused connections are also counted."},
		{name: "reports", of: pushdapi.TrafficUserReports, usage: "list the users whose clients report failures",
			description: "Each node tracks its 1,024 busiest users. A report counts only if a token or a back end vouches for its user."},
		{name: "refusals", of: pushdapi.TrafficRefusals, usage: "list refused API calls by token and error code",
			description: `The error code "token" corresponds to HTTP status 401. A revoked token is listed by its name, and an unrecognized token is listed as "(unknown)".`},
	} {
		all = append(all, trafficCommand(e, r))
	}
	return all
}

func trafficCommand(e *app.Env, r ranking) *cli.Command {
	every := &app.Seconds{}
	call, by, example := "pushctl top "+r.name, "", " --window 100 -n 5"
	flags := []cli.Flag{
		app.ChoiceFlag("window", "sort by the rate over the last `S` seconds: 1, 10 or 100", "10", []string{"1", "10", "100"}),
		&cli.IntFlag{Name: "n", Usage: "show at most `N` rows", Value: 20},
		app.WatchFlag(every),
	}
	if r.by != "" {
		choices := []string{byMessages, r.by}
		by, example = " [--by KEY]", " --by "+r.by+" -n 5"
		flags = slices.Insert(flags, 0, app.ChoiceFlag("by", "rank by `KEY`: "+strings.Join(choices, " or "), byMessages, choices))
	}
	return &cli.Command{
		Name: r.name, Usage: r.usage, UsageText: call + by + " [--window S] [-n N] [-w [SECONDS]]", Flags: flags,
		Description: r.description + " Each row shows the total across all nodes.\n\n  " + call + "\n  " + call + example,
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			if c.Int("n") < 1 {
				return app.Usagef("-n %d: expected at least 1", c.Int("n"))
			}
			of, bySize := r.of, false
			if r.by != "" && c.String("by") == r.by {
				of, bySize = r.byOf, r.by == byMembers
			}
			nodes, err := o.FleetClients(c.Context)
			if err != nil {
				return err
			}
			return o.Show(c.Context, every.D, func(ctx context.Context) (*app.View, error) {
				a := gatherTraffic(ctx, nodes, of)
				if len(a.Vals) == 0 {
					return nil, a.Err()
				}
				rows := rankTraffic(slices.Concat(a.Vals...), bySize, c.Int("window"), c.Int("n"))
				return app.Rows(rows, func() []string { return table.Traffic(of, bySize, rows, o.Wide(), o.Style) }), a.Err()
			})
		}),
	}
}

func gatherTraffic(ctx context.Context, nodes []*pushdapi.Client, of string) *app.Answers[[]pushdapi.TrafficRow] {
	return app.Ask(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) ([]pushdapi.TrafficRow, error) {
		return node.Traffic(ctx, of)
	})
}

// rankTraffic adds up the rows of all nodes, and returns the n with the most members or with the highest rate over a window.
func rankTraffic(rows []pushdapi.TrafficRow, bySize bool, window, n int) []pushdapi.TrafficRow {
	sums := map[[2]string]pushdapi.TrafficRow{}
	for _, r := range rows {
		key := [2]string{r.Name, r.Code}
		s := sums[key]
		r.Total, r.Members = r.Total+s.Total, r.Members+s.Members
		r.Rate = pushdapi.Windows{S1: r.Rate.S1 + s.Rate.S1, S10: r.Rate.S10 + s.Rate.S10, S100: r.Rate.S100 + s.Rate.S100}
		sums[key] = r
	}
	maps.DeleteFunc(sums, func(_ [2]string, r pushdapi.TrafficRow) bool {
		return bySize && r.Members == 0 || !bySize && r.Total == 0
	})
	ranked := slices.SortedFunc(maps.Values(sums), func(a, b pushdapi.TrafficRow) int {
		if bySize && a.Members != b.Members {
			return cmp.Compare(b.Members, a.Members)
		}
		return cmp.Or(cmp.Compare(b.Rate.Of(window), a.Rate.Of(window)), cmp.Compare(b.Total, a.Total), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Code, b.Code))
	})
	return ranked[:min(n, len(ranked))]
}
