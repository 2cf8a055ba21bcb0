package conns

import (
	"context"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// census answers a query that needs labels. The loops only copy them, a page at a time.
func (c *Conns) census(ctx context.Context, q stats.Query, srcs []stats.Source) (pushdapi.Top, error) {
	census := stats.NewCensus(q, srcs)
	for _, l := range c.Loops.All {
		page := &session.LabelPage{WithGroups: q.Select.Group != "" || q.GroupBy == "group" || q.GroupBy == "channel"}
		for !page.Last {
			err := l.Do(ctx, func() { l.Table.ReadLabels(page) })
			if err != nil {
				return pushdapi.Top{}, err
			}
			now := c.nowMS()
			for i, h := range page.Handles {
				census.Add(h, &page.Conns[i], now)
			}
		}
	}
	return census.Top(c.nowMS()), nil
}

// BySocketID returns the connection of a dialect's client, or ErrNotFound.
func (c *Conns) BySocketID(ctx context.Context, socketID string) (push.Handle, error) {
	dialect := c.Loops.Shared.Access.Dialect
	if dialect == nil {
		return 0, ErrNotFound
	}
	id, ok := dialect.ParseSocketID(socketID)
	if !ok {
		return 0, ErrNotFound
	}
	return ask(ctx, c, id.Handle, func(t *session.Table) (push.Handle, bool) {
		d, _ := t.Describe(id.Handle)
		return id.Handle, d.SocketID == socketID // handles repeat, also between nodes
	})
}
