package conns

import (
	"context"
	"errors"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
)

// Forget closes a user's connections, and drops the user from the node's memory.
func (c *Conns) Forget(ctx context.Context, user string) error {
	shared := c.Loops.Shared
	open := shared.Router.Connections(user)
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
	shared.Router.Erase(user)
	shared.Meters.History.Erase(ctx, user)
	shared.Meters.Closed.Erase(user)
	shared.Meters.Traffic.Erase(user)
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
