package manager

import (
	"context"
	"maps"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// inheritedAcks are the pending acknowledgements of the previous process, until a store is open.
type inheritedAcks struct {
	mu     sync.Mutex
	byUser map[string]uint64
}

// reportAck is inbox.Config.Acked.
func (r *Manager) reportAck(user string, seq uint64) {
	if !store.IsGroupsOf(user) {
		r.c.Hooks.Acked(user, seq)
	}
}

// InheritAck is like Ack for an entry of the previous process's PendingAcks, but is kept until a store is open.
func (r *Manager) InheritAck(user string, seq uint64) {
	r.inherited.mu.Lock()
	defer r.inherited.mu.Unlock()
	if b := r.now.Load(); b != nil {
		b.Acks.Inherit(user, seq)
		return
	}
	if r.inherited.byUser == nil {
		r.inherited.byUser = map[string]uint64{}
	}
	r.inherited.byUser[user] = seq
}

// activate makes b the open store, and gives it the inherited acknowledgements.
func (r *Manager) activate(b *inbox.Inbox) {
	r.inherited.mu.Lock()
	defer r.inherited.mu.Unlock()
	for user, seq := range r.inherited.byUser {
		b.Acks.Inherit(user, seq)
	}
	r.inherited.byUser = nil
	r.now.Store(b)
}

// PendingAcks returns the acknowledgements that the store has not confirmed yet, by user.
func (r *Manager) PendingAcks() map[string]uint64 {
	r.inherited.mu.Lock()
	defer r.inherited.mu.Unlock()
	if b := r.now.Load(); b != nil {
		return b.Acks.PendingAcks()
	}
	return maps.Clone(r.inherited.byUser)
}

// FlushAcks is acks.Table.FlushAcks. Without an open store it does nothing.
func (r *Manager) FlushAcks(ctx context.Context) {
	if b := r.now.Load(); b != nil {
		b.Acks.FlushAcks(ctx)
	}
}
