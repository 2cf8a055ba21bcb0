package conns

import (
	"cmp"
	"context"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// User tells where somebody is.
func User(e *app.Env) *cli.Command {
	every, since := &app.Seconds{}, &app.Span{}
	return &cli.Command{
		Name: "user", Category: "everyday", Usage: "show a user's connections, backlog and history",
		UsageText: "pushctl user USER [--since TIME [-n N]] [-w [SECONDS]]",
		Description: `The output covers the whole fleet, whichever node you query. The SINCE column shows how long a connection has been open. The WAIT column shows the age at which the client gets its messages. If the user is not connected, the command shows the number of stored messages and the user's durable group subscriptions.

With --since, the output also includes the user's history. The history shows what happened to each message sent to the user, which group messages were dropped, and which connections were closed.

  pushctl user u-88121
  pushctl user u-88121 --since 1h
  pushctl user u-88121 -o json`,
		Flags: append(historyFlags(since, "show the history for the most recent period of length `TIME`, such as 1h"), app.WatchFlag(every)),
		Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error {
			q, err := historyQuery(c, since)
			if err != nil {
				return err
			}
			q.User = c.Args().First()
			nodes, err := o.Clients(c.Context)
			if err != nil {
				return err
			}
			look := func(ctx context.Context) (*app.View, error) { return userLook(ctx, o, nodes, q) }
			return o.Show(c.Context, every.D, look)
		}),
	}
}

func userLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, q pushdapi.HistoryQuery) (*app.View, error) {
	user := q.User
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.UserInfo, error) {
		return c.User(ctx, user)
	})
	if len(a.Vals) == 0 {
		return nil, a.Err()
	}
	w := table.Gather(user, a.Vals)
	if !w.Online || q.Since > 0 {
		w.Stored = storedFor(ctx, nodes[a.From[0]], user)
	}
	var incomplete error
	if q.Since > 0 {
		w.History, incomplete = gatherEvents(ctx, nodes, q)
	}
	return app.One(w, func() []string { return table.User(w, o.Now(), o.Wide(), o.Style) }), cmp.Or(a.Err(), incomplete)
}

// storedFor returns nil if the fleet has no store.
func storedFor(ctx context.Context, node *pushdapi.Client, user string) *table.Stored {
	s := &table.Stored{Follows: []string{}}
	follows, err := node.Follows(ctx, user)
	if app.IsNotFound(err) {
		return nil
	}
	if err == nil {
		s.Follows = append(s.Follows, follows.Groups...)
		var h *pushdapi.History
		if h, err = node.Messages(ctx, user); err == nil {
			s.Waiting, s.Parked = h.Count, h.Parked
		}
	}
	if err != nil {
		s.Error = app.Cause(err)
	}
	return s
}
