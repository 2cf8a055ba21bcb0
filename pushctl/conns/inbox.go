package conns

import (
	"cmp"
	"context"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Inbox tells what is stored for users who have not had it.
func Inbox(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "inbox", Category: "inspect", Usage: "list the stored messages that users have not acknowledged",
		UsageText: "pushctl inbox [-n N]\npushctl inbox [--user] USER\npushctl inbox migrate",
		Description: `Stored messages wait until a client acknowledges them. The TRIES column shows how often the messages were delivered without being acknowledged. When that number reaches the setting "inbox.tries_max", the node stops delivering the messages, and they are shown as PARKED. The output covers the whole fleet, whichever node you query.

  pushctl inbox
  pushctl inbox u-88121 -o json`,
		Flags: []cli.Flag{&cli.IntFlag{Name: "n", Usage: "show at most `N` users", Value: 20},
			&cli.StringFlag{Name: "user", Usage: "show the messages of `USER`; this flag is required if the user's name is \"migrate\""}},
		Subcommands: []*cli.Command{migrate(e)}, HideHelpCommand: true,
		Action: e.On(0, 1, func(o *app.Options, c *cli.Context) error {
			if c.Int("n") < 1 {
				return app.Usagef("-n %d: expected at least 1", c.Int("n"))
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			if user := cmp.Or(c.String("user"), c.Args().First()); user != "" {
				return ofUser(c.Context, o, nodes, user)
			}
			all, err := app.First(c.Context, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.Inboxes, error) {
				return node.Inbox(ctx, c.Int("n"))
			})
			if err != nil {
				return err
			}
			return o.Print(app.One(all, func() []string { return table.Inbox(all, o.Now(), o.Wide(), o.Style) }))
		}),
	}
}

func ofUser(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, user string) error {
	h, err := app.First(ctx, nodes, func(ctx context.Context, node *pushdapi.Client) (*pushdapi.History, error) {
		return node.Messages(ctx, user)
	})
	if err != nil {
		return err
	}
	return o.Print(app.One(h, func() []string { return table.Messages(user, h, o.Wide(), o.Style) }))
}
