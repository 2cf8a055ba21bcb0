package conns

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Group shows the policy or the last value of a group, or lists the groups that have members.
func Group(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "group", Category: "inspect", Usage: "list the groups with members, or show a group's policy",
		UsageText: "pushctl group [--prefix TEXT] [-n N]\npushctl group [--last] GROUP",
		Description: `Without GROUP, the command lists the groups that have members on any node. With GROUP, it shows which table of the configuration item "groups" applies, and the resulting policy. The knobs supply the fields that this table omits.

  pushctl group --prefix acme:
  pushctl group acme:chat:7
  pushctl group --last dashboard:sales`,
		Flags: []cli.Flag{&cli.IntFlag{Name: "n", Usage: "show at most `N` groups", Value: 20},
			&cli.StringFlag{Name: "prefix", Usage: "list only the groups whose names begin with `TEXT`"},
			&cli.BoolFlag{Name: "last", Usage: "show the group's last value instead of its policy"}},
		Action: e.On(0, 1, func(o *app.Options, c *cli.Context) error {
			switch named := c.Args().Present(); {
			case c.Int("n") < 1:
				return app.Usagef("-n %d: expected at least 1", c.Int("n"))
			case named && (c.IsSet("prefix") || c.IsSet("n")):
				return app.Usagef("--prefix and -n are for the list of groups: leave out GROUP")
			case !named && c.Bool("last"):
				return app.Usagef("--last needs a GROUP")
			case !named:
				return show(c, o, groupLines, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.Groups, error) {
					return node.Groups(ctx, c.String("prefix"), "", c.Int("n"))
				})
			case c.Bool("last"):
				return show(c, o, lastValueLines, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.LastValue, error) {
					return node.LastValue(ctx, c.Args().First())
				})
			}
			return show(c, o, policyLines, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.GroupPolicy, error) {
				return node.GroupPolicy(ctx, c.Args().First())
			})
		}),
	}
}

// show prints the response of the first node that gives one.
func show[T any](c *cli.Context, o *app.Options, lines func(*app.Options, *T) []string, ask func(context.Context, *pushdapi.Client) (*T, error)) error {
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	response, err := app.First(c.Context, nodes, ask)
	if err != nil {
		return err
	}
	return o.Print(app.One(response, func() []string { return lines(o, response) }))
}

func groupLines(o *app.Options, all *pushdapi.Groups) []string {
	lines := []string{"no group has members"}
	if len(all.Groups) > 0 {
		grid := &table.Grid{Columns: []table.Column{{Head: "GROUP", Key: true}, {Head: "CONNECTIONS", Right: true}}}
		for _, g := range all.Groups {
			grid.Rows = append(grid.Rows, []table.Text{{S: table.Safe(g.Group)}, {S: units.Count(g.Connections)}})
		}
		lines = grid.Lines(table.Columns, o.Style)
	}
	if all.More {
		lines = append(lines, "there are more groups: raise -n, or use --prefix")
	}
	if len(all.UnansweredNodes) > 0 {
		lines = append(lines, "the list lacks the nodes that did not respond: "+app.SomeNames(all.UnansweredNodes))
	}
	return lines
}

func policyLines(_ *app.Options, p *pushdapi.GroupPolicy) []string {
	applies := "none, so the knobs apply"
	if p.Pattern != "" {
		applies = fmt.Sprintf("[%q]", p.Pattern)
	}
	duration := func(seconds float64) string {
		return quantity.FormatDuration(time.Duration(seconds * float64(time.Second)))
	}
	return strings.Split(fmt.Sprintf("group         %s\ntable         %s\nhistory       %t\npresence      %t\npublic        %t\nmessages_max  %s\nage_max       %s\nretain        %s, for up to %s",
		table.Safe(p.Group), applies, p.History, p.Presence, p.Public, units.Count(p.MessagesMax), duration(p.AgeMaxSeconds), table.Safe(p.Retain), duration(p.RetainTTLSeconds)), "\n")
}

func lastValueLines(_ *app.Options, last *pushdapi.LastValue) []string {
	if last.Message == nil {
		return []string{table.Safe(last.Group) + " has no last value"}
	}
	return []string{table.Safe(string(last.Message.Data))}
}
