package conns

import (
	"context"
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Forget closes the connections of users, and drops the users from the node's memory.
func (c *Conns) Forget(ctx context.Context, users []string) error {
	shared := c.Loops.Shared
	var open []push.Handle
	for _, user := range users {
		open = append(open, shared.Router.Connections(user)...)
	}
	for _, h := range open {
		err := c.Kick(ctx, h, push.CloseKicked)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	for _, h := range open { // a connection leaves its last traces when it closes, within close.wait
		if err := c.awaitClose(ctx, h); err != nil {
			return err
		}
	}
	set := map[string]bool{}
	for _, user := range users {
		set[user] = true
		shared.Router.Erase(user)
		shared.Meters.Traffic.Erase(user)
	}
	shared.Meters.History.Erase(ctx, set)
	shared.Meters.Closed.Erase(set)
	return nil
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
