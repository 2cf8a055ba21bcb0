package acks

import (
	"context"
	"maps"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// ackLocked records a client's acknowledgement. Unlike other changes of a cursor, it is reported once it is stored.
func (t *Table) ackLocked(user string, seq uint64) (accepted bool) {
	accepted = t.setLocked(user, Cursor{Seq: seq})
	if accepted {
		t.unreported[user] = max(t.unreported[user], seq)
	}
	return accepted
}

// reportLocked reports as much of a user's acknowledgement as a stored cursor covers. Because the caller holds t.mu,
// PendingAcks returns every acknowledgement that has not been reported.
func (t *Table) reportLocked(user string, stored uint64) {
	acked := t.unreported[user]
	if acked <= stored {
		delete(t.unreported, user)
	}
	if covered := min(acked, stored); covered > 0 {
		t.acked(user, covered)
	}
}

// PendingAcks returns the acknowledgements that the store has not confirmed yet, by user.
func (t *Table) PendingAcks() map[string]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.unreported)
}

// FlushAcks makes one attempt to store the pending acknowledgements now.
func (t *Table) FlushAcks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	_ = t.write(ctx, true) // they stay pending, and Run logs the failure
}
