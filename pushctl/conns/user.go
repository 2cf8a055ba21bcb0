package conns

import (
	"cmp"
	"context"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// User tells where somebody is.
func User(e *app.Env) *cli.Command {
	every := &app.Seconds{}
	return &cli.Command{
		Name: "user", Category: "look", Usage: "show a user's connections, groups and backlog",
		UsageText: "pushctl user USER [-w [SECONDS]]",
		Description: `Any node of a fleet answers for all of them. SINCE is how long a connection has been open, WAIT how long a message sent now would take.

  pushctl user u-88121
  pushctl user u-88121 -o json`,
		Flags: []cli.Flag{app.WatchFlag(every)},
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			look := func(ctx context.Context) (*app.View, error) { return userLook(ctx, o, nodes, c.Args().First()) }
			return o.Show(c.Context, every.D, look)
		}),
	}
}

func userLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, user string) (*app.View, error) {
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.UserInfo, error) {
		u, err := c.User(ctx, user)
		if err == nil && u.Node == "" { // of an older release
			u.Node = cmp.Or(app.NodeName(ctx, c), c.Addr())
		}
		return u, err
	})
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	w := table.Gather(user, a.Vals)
	return app.One(w, func() []string { return table.User(w, o.Wide(), o.Style) }), a.Err()
}
