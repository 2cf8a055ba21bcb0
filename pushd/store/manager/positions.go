package manager

import "context"

// FollowsKnown is inbox.Inbox.FollowsKnown; false while there is no inbox.
func (r *Manager) FollowsKnown(user string) bool {
	b := r.now.Load()
	return b != nil && b.FollowsKnown(user)
}

// Began is inbox.Inbox.Began, or the last message that was read while there is no inbox.
func (r *Manager) Began() uint64 {
	if b := r.now.Load(); b != nil {
		return b.Began()
	}
	return r.last.Load()
}

// Alone reports whether this node keeps the store and has been its only reader since it began.
func (r *Manager) Alone() bool {
	return r.c.Directory.Replicas() == 1 && r.c.Node.Shard == "" && !r.c.Node.External && !r.hadPeers.Load() && !r.hasPeers()
}

func (r *Manager) hasPeers() bool {
	if r.c.Peers == nil {
		return false
	}
	others, _ := r.c.Peers.Others()
	return len(others.List) > 0
}

// awaitPeer sets hadPeers as soon as another node is known.
func (r *Manager) awaitPeer(ctx context.Context) {
	for r.c.Peers != nil && ctx.Err() == nil {
		others, changed := r.c.Peers.Others()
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
