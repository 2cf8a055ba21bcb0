package node

import (
	"context"

	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// peers returns the function for inbox.Config.Peers.
func (r *inboxRoom) peers(e *engine.Engine) func() (forwarders, gateways []string) {
	if r.n.engine.peers == nil {
		return nil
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
func (r *inboxRoom) Prepares() bool { return r.n.shared.Receivers != nil && r.Keeps() }

// Prepare is inbox.Receivers.Prepare; false on other nodes than gateways.
func (r *inboxRoom) Prepare(users, groups []string, ready func()) bool {
	return r.Prepares() && r.n.shared.Receivers.Prepare(users, groups, ready)
}

// Following is inbox.Inbox.Following.
func (r *inboxRoom) Following(ctx context.Context, user string) ([]string, error) {
	if b := r.await(ctx); b != nil {
		return b.Following(ctx, user)
	}
	return nil, store.ErrUnavailable
}

// Spread is inbox.Inbox.Spread; false while there is no inbox.
func (r *inboxRoom) Spread(ctx context.Context, user string) bool {
	b := r.now.Load()
	return b != nil && b.Spread(ctx, user)
}
