package fleet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// storeLimitsWait is how long a command waits for the store, which gets new limits at a node's next poll.
const storeLimitsWait = 30 * time.Second

// awaitStoreLimits makes a change return only when the store has its higher limits. Until then, the store would still
// delete messages by the old ones.
func awaitStoreLimits(f *app.Fleet, c *cli.Context, knobs []string, ask keeperapi.Ask) error {
	isLimit := func(name string) bool {
		return name == "inbox.messages_max" || name == "inbox.age_max" || name == keeperapi.ConfigPrefix+configitem.Groups
	}
	if !slices.ContainsFunc(knobs, isLimit) || ask.DryRun || c.Bool("no-wait") || c.IsSet("wait") && c.Duration("wait") == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context, storeLimitsWait)
	defer cancel()
	o, err := f.Env.Options(c)
	if err != nil {
		return err
	}
	nodes, _ := o.AllClients(ctx) // the change itself needs only the keepers, so the nodes may be out of reach
	var all sync.WaitGroup
	var late atomic.Bool
	for _, node := range nodes {
		all.Go(func() {
			if keepsRaising(ctx, node) {
				late.Store(true)
			}
		})
	}
	if all.Wait(); late.Load() {
		return app.Partial(errors.New("the change is committed, but the store still has its old limits: see pushctl status"))
	}
	return nil
}

// keepsRaising reports whether a node is still about to raise the store's limits when ctx ends. A node shares its
// statistics for a moment, so the first ones can be older than the change.
func keepsRaising(ctx context.Context, node *pushdapi.Client) (raising bool) {
	var first time.Time
	for {
		s, err := node.Stats(ctx)
		if err != nil || s.Inbox == nil || s.Inbox.Retention == nil {
			return raising && ctx.Err() != nil
		}
		if first.IsZero() {
			first = s.At
		}
		if raising = s.Inbox.Retention.Raising; !raising && s.At.After(first) {
			return false
		}
		time.Sleep(100 * time.Millisecond)
	}
}
