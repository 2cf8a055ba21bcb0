package conns

import (
	"context"
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// Forget closes the connections of users, and drops the users from the node's memory. It returns their names.
func (c *Conns) Forget(ctx context.Context, who deletion.Users) (users []string, _ error) {
	shared := c.Loops.Shared
	users = who.Names
	for cursor, more := uint64(0), who.Prefix != ""; more; more = cursor != 0 {
		var page []string
		page, cursor = shared.Router.Roll(who.Prefix, cursor)
		users = append(users, page...)
	}
	var open []push.Handle
	for _, user := range users {
		open = append(open, shared.Router.Connections(user)...)
	}
	for _, h := range open {
		err := c.Kick(ctx, h, push.CloseKicked)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
	}
	for _, h := range open { // a connection leaves its last traces when it closes, within close.wait
		if err := c.awaitClose(ctx, h); err != nil {
			return nil, err
		}
	}
	shared.Router.Erase(who.Names, who.Prefix)
	shared.Meters.Traffic.Erase(who.Has)
	shared.Meters.History.Erase(ctx, who.Has)
	shared.Meters.Closed.Erase(who.Has)
	return users, nil
}

func (c *Conns) awaitClose(ctx context.Context, h push.Handle) error {
	for {
		_, err := c.Conn(ctx, h)
		if errors.Is(err, ErrNotFound) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
}
