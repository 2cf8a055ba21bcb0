package conns

import (
	"context"
	"errors"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// Conn explains one connection.
func Conn(e *app.Env) *cli.Command {
	every := &app.Seconds{}
	return &cli.Command{
		Name: "conn", Category: "inspect", Usage: "show a connection's details and diagnose its delays",
		UsageText: "pushctl conn ID|USER [-w [SECONDS]]",
		Description: `ID is a connection ID as printed by "pushctl top", or a client's socket ID. If there are several nodes, write a connection ID as NODE/ID. For a USER, the command shows each connection, up to the 32 with the longest queues. The node reads the TCP statistics of the connection's socket. If the connection is slow, the last sentence of the output names the cause. The cause can be the network, the publisher, the node, or a client that is not reading.

  pushctl conn u-88121
  pushctl conn 3.1f20.2 -o json`,
		Flags: []cli.Flag{app.WatchFlag(every)},
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			target := c.Args().First()
			ref, notConn := app.ParseConn(target)
			if errors.Is(notConn, app.ErrNoNodeName) {
				return app.Misuse(notConn)
			}
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			if notConn != nil {
				return o.Show(c.Context, every.D, func(ctx context.Context) (*app.View, error) { return userConnsLook(ctx, o, nodes, target, notConn) })
			}
			asked := len(nodes)
			if nodes, err = ref.Among(c.Context, nodes); err != nil {
				return err
			}
			look := func(ctx context.Context) (*app.View, error) { return connLook(ctx, o, nodes, ref.Id, asked) }
			return o.Show(c.Context, every.D, look)
		}),
	}
}

// connLook explains the connection of that ID on each of the nodes. asked is
// how many nodes the command line named.
func connLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, id string, asked int) (*app.View, error) {
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.Conn, error) { return c.Conn(ctx, id) })
	err := a.Known()
	if len(a.Vals) == 0 {
		return nil, app.GoneHint(err)
	}
	return connsView(o, a.Vals, asked), err
}

func connsView(o *app.Options, conns []*pushdapi.Conn, asked int) *app.View {
	for _, c := range conns {
		app.Located(c.Cause.Try, c, asked)
	}
	return app.Each(conns, func() []string {
		return app.Blocks(conns, func(c *pushdapi.Conn) []string { return table.Conn(c, o.Wide(), o.Style) })
	})
}
