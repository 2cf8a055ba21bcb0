package message

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// History lists the stored messages of a group or user.
func History(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "history", Category: "messages", Usage: "list the newest stored messages of a group or user",
		UsageText: "pushctl history (--group GROUP | --user USER) [options]",
		Description: `The list is oldest first, and shows each edited message in its latest version. With --after, it begins after that message instead of ending with the newest.

  pushctl history --group room:7
  pushctl history --group room:7 -n 100 --before 1797864196843`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "group", Usage: "list the messages to `GROUP`"},
			&cli.StringFlag{Name: "user", Usage: "list the messages to `USER`, acknowledged or not"},
			&cli.IntFlag{Name: "n", Usage: "list at most `N` messages", Value: 30},
			&cli.Uint64Flag{Name: "before", Usage: "list only messages before `SEQ`"},
			&cli.Uint64Flag{Name: "after", Usage: "list only messages after `SEQ`; 0 begins with the oldest"},
		},
		Action: e.On(0, 0, listHistory),
	}
}

func listHistory(o *app.Options, c *cli.Context) error {
	page := pushdapi.Page{User: c.String("user"), Group: c.String("group"), N: c.Int("n"), Before: c.Uint64("before")}
	switch {
	case (page.User == "") == (page.Group == ""):
		return app.Usagef("history: give either --group or --user")
	case page.N < 1 || page.N > push.PageMax:
		return app.Usagef("-n %d: expected 1 to %d", page.N, push.PageMax)
	case c.IsSet("before") && page.Before == 0:
		return app.Usagef("--before 0: expected the SEQ of a message")
	case c.IsSet("after"):
		page.After = new(c.Uint64("after"))
	}
	if err := app.CheckNames(c, "user", "group"); err != nil {
		return err
	}
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	h, err := app.First(c.Context, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.History, error) {
		return node.Page(ctx, page)
	})
	if err != nil {
		return err
	}
	return o.Print(app.One(h, func() []string { return table.Page(h, page.After == nil, o.Wide(), o.Style) }))
}
