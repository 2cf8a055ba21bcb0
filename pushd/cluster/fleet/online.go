package fleet

import (
	"context"
	"time"
)

// OnlineUsers is the part of the node that tells back ends who is online in the fleet.
type OnlineUsers interface {
	// Each calls f with every user who counts as online on this node.
	Each(f func(user string))
	// Report is described at routing.Host.Online. It must not call the fleet.
	Report(user string, online bool, order uint64)
}

type userTurn struct {
	user   string
	online bool
}

// SetOnline is described at routing.Node. It may be called under any lock, and returns false if the
// node has never had a peer.
func (f *Fleet) SetOnline(user string, online bool) bool {
	if !f.active.Load() {
		return false
	}
	f.changes.mu.Lock()
	defer f.changes.mu.Unlock()
	f.changes.turns = append(f.changes.turns, userTurn{user, online})
	return true
}

// AwaitBackup waits until another node knows who is online here, for at most a second. Call it before a back end
// hears of a user, or a crash could leave that user online there for ever.
func (f *Fleet) AwaitBackup(ctx context.Context) {
	if !f.linked.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	done := func() bool { return true }
	f.do(func() { done = f.core.BackUp() })
	f.await(ctx, done)
}

// Online does nothing on a node that is only the backup of a node that wants these reports.
func (h host) Online(user string, online bool, order uint64) {
	if users := h.Config.Online; users != nil {
		users.Report(user, online, order)
	}
}
