package manager

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
)

// peers returns the function for inbox.Config.Peers.
func (r *Manager) peers(e engine.Shard) func() (forwarders, gateways []string) {
	if r.c.Peers == nil {
		return func() (_, _ []string) { return nil, nil }
	}
	return func() (forwarders, gateways []string) {
		peers, _ := e.Peers()
		for _, p := range peers {
			if p.Inbox > 0 {
				forwarders = append(forwarders, p.ID)
			} else {
				gateways = append(gateways, p.ID)
			}
		}
		return forwarders, gateways
	}
}

// Prepares reports whether the node is a gateway of a fleet with a store.
func (r *Manager) Prepares() bool { return r.c.Receivers != nil && r.Keeps() }

// Prepare is feed.Receivers.Prepare; false on other nodes than gateways.
func (r *Manager) Prepare(users, groups []string, ready func()) bool {
	return r.Prepares() && r.c.Receivers.Prepare(users, groups, ready)
}

// Following is inbox.Inbox.Following.
func (r *Manager) Following(ctx context.Context, user string) ([]string, error) {
	if b := r.Await(ctx); b != nil {
		return b.Following(ctx, user)
	}
	return nil, store.ErrUnavailable
}

// Spread is inbox.Feed.Spread; false while there is no inbox.
func (r *Manager) Spread(ctx context.Context, user string) bool {
	b := r.now.Load()
	return b != nil && b.Feed.Spread(ctx, user)
}

// admitStore waits until an external NATS can be this fleet's store, and returns the value for
// provision.Config.Fleet. It calls refused while the node has to refuse stored messages.
func (r *Manager) admitStore(ctx context.Context, conn *nats.Conn, refused func()) (func() []string, error) {
	if !r.c.Node.External {
		return nil, nil
	}
	for retries := 0; ; retries++ {
		err := provision.Admit(ctx, conn, r.c.Record.Identities())
		if err == nil {
			r.refusal.Store(nil)
			return r.c.Record.Identities, nil
		}
		pause := backoff.Delay(retries, 10*time.Millisecond, time.Second)
		if pause == time.Second { // no longer the normal delay of a start
			refused()
			if old := r.refusal.Swap(&err); old == nil || (*old).Error() != err.Error() {
				r.c.Log.Error("the node is refusing stored messages", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil, engine.ErrNoStore
		case <-time.After(pause):
		}
	}
}
