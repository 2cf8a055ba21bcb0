package node

import "context"

// FollowsKnown is inbox.Inbox.FollowsKnown; false while there is no inbox.
func (r *inboxRoom) FollowsKnown(user string) bool {
	b := r.now.Load()
	return b != nil && b.FollowsKnown(user)
}

// Began is inbox.Inbox.Began, or the last message that was read while there is no inbox.
func (r *inboxRoom) Began() uint64 {
	if b := r.now.Load(); b != nil {
		return b.Began()
	}
	return r.last.Load()
}

// Alone reports whether this node keeps the store and has been its only reader since it began.
func (r *inboxRoom) Alone() bool {
	return r.n.cfg.Fleet.Inbox == 1 && r.n.cfg.Fleet.NATS == "" && !r.hadPeers.Load() && !r.hasPeers()
}

func (r *inboxRoom) hasPeers() bool {
	if r.n.engine.peers == nil {
		return false
	}
	others, _ := r.n.engine.peers.Others()
	return len(others.List) > 0
}

// awaitPeer sets hadPeers as soon as another node is known.
func (r *inboxRoom) awaitPeer(ctx context.Context) {
	for r.n.engine.peers != nil && ctx.Err() == nil {
		others, changed := r.n.engine.peers.Others()
		if len(others.List) > 0 {
			r.hadPeers.Store(true)
			return
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// rewound moves all connections back to the end of a store that was restored.
func (r *inboxRoom) rewound(to uint64) {
	for _, w := range r.n.workers.All {
		w.Call(func() { w.Table.RewindMail(to) })
	}
}
