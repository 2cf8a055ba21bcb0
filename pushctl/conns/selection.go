package conns

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// selectionFlags are the flags that pushdapi.ParseSelection reads, and --group-by.
func selectionFlags(groupings []string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "group", Aliases: []string{"channel"}, Usage: "show only members of the group or channel `NAME`"},
		&cli.StringFlag{Name: "app", Usage: "show only connections of the application `NAME`"},
		&cli.StringFlag{Name: "protocol", Aliases: []string{"proto"}, Usage: "show only the protocol `NAME`: " + strings.Join(pushdapi.Protocols(), ", ")},
		&cli.StringFlag{Name: "network", Usage: "show only the network `NET`: wifi, cellular, other, an address or a CIDR range"},
		&cli.StringFlag{Name: "client", Usage: "show only the client `NAME`, such as js or js/8.4"},
		app.ChoiceFlag("group-by", "show totals for each `LABEL`: "+strings.Join(groupings, ", "), "", groupings),
	}
}

// checkApp refuses an application that none of the nodes has. It accepts any name if a node does not respond.
func checkApp(ctx context.Context, nodes []*pushdapi.Client, name string) error {
	if name == "" {
		return nil
	}
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Stats, error) { return c.Stats(ctx) })
	var known []string
	for _, s := range a.Vals {
		for _, application := range s.Apps {
			known = append(known, application.Name)
		}
	}
	if len(a.Vals) == 0 || len(a.Silent) > 0 || slices.Contains(known, name) {
		return nil
	}
	slices.Sort(known)
	return app.Usagef("--app %s: no node has this application; the nodes have %s", table.Safe(name), table.Safe(cmp.Or(app.List(slices.Compact(known), "and"), "none")))
}
