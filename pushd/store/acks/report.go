package acks

import (
	"context"
	"maps"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// A position also moves with the messages of other users. An acknowledgement is therefore reported only if the user has
// a message between the previous acknowledgement and this one.

// Reports are the calls of a Table for the acknowledgements that the store has confirmed.
type Reports struct {
	// Acked gets such an acknowledgement. It must not wait or call the Table.
	Acked func(user string, seq uint64)
	// Wanted reports whether a back end gets a user's acknowledgements. Otherwise Acked gets them unchecked, which saves
	// a read.
	Wanted func(user string) bool
	// Read is store.Reader.Read.
	Read func(store.Ask) bool
}

// span is the positions that an acknowledgement adds.
type span struct {
	after, upto uint64
	hasStart    bool // after is known
}

// check is an acknowledgement whose messages are being looked up.
type check struct {
	user string
	seq  uint64
	done chan struct{}
}

// recentMessages recognizes the positions of the newest messages, which spares most acknowledgements their read.
type recentMessages [1 << 14]atomic.Uint64

func (r *recentMessages) entry(seq uint64) *atomic.Uint64 { return &r[seq%uint64(len(r))] }

func (r *recentMessages) has(user string, seq uint64) bool {
	return r.entry(seq).Load() == seq^store.Hash([]byte(user))
}

// NoteMessage records a message that the node has read from the log.
func (t *Table) NoteMessage(m *store.Message) {
	if !m.Group {
		t.recent.entry(m.Seq).Store(m.Seq ^ store.Hash(m.To))
	}
}

// ackLocked records a client's acknowledgement. Unlike other changes of a cursor, it is reported once it is stored.
func (t *Table) ackLocked(user string, seq uint64) (accepted bool) {
	accepted = t.setLocked(user, Cursor{Seq: seq})
	if accepted {
		s := t.unreported[user]
		s.upto = max(s.upto, seq)
		t.unreported[user] = s
	}
	return accepted
}

// Inherit is like Ack for an entry of the previous process's PendingAcks, which that process may have stored already.
func (t *Table) Inherit(user string, seq uint64) {
	if t.log.Restored().Replaces(seq) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	accepted := t.ackLocked(user, seq)
	if accepted {
		t.unreported[user] = span{upto: t.unreported[user].upto, hasStart: true}
	}
}

// noteStored records a user's cursor before the first attempt to write. A later attempt may find its own write.
func (t *Table) noteStored(user string, stored Cursor) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, ok := t.unreported[user]
	if !ok || s.hasStart {
		return
	}
	s.hasStart = true
	if stored.Parked == 0 { // otherwise no client has acknowledged that position
		s.after = stored.Seq
	}
	t.unreported[user] = s
}

// reportLocked reports as much of a user's acknowledgement as a stored cursor covers. Because the caller holds t.mu,
// PendingAcks returns every acknowledgement that has not been reported.
func (t *Table) reportLocked(user string, stored uint64) {
	s := t.unreported[user]
	if s.upto <= stored {
		delete(t.unreported, user)
	} else {
		t.unreported[user] = span{after: stored, upto: s.upto, hasStart: true}
	}
	s.upto = min(s.upto, stored)
	switch {
	case s.upto <= s.after:
	case store.IsGroupsOf(user) || t.recent.has(user, s.upto) || !t.reports.Wanted(user):
		t.reports.Acked(user, s.upto)
	default:
		t.checkLocked(user, s)
	}
}

// checkLocked reports an acknowledgement unless the store shows that it covers no message.
func (t *Table) checkLocked(user string, s span) {
	c := &check{user: user, seq: s.upto, done: make(chan struct{})}
	reading := t.reports.Read(store.Ask{To: user, After: s.after, Look: true, Got: func(got *store.Batch) {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.checks, c)
		close(c.done)
		unsure := got.Err != nil || got.Missed || got.More && len(got.Messages) == 0
		if unsure || len(got.Messages) > 0 && got.Messages[0].Seq <= s.upto {
			t.reports.Acked(user, s.upto)
		}
	}})
	if reading {
		t.checks[c] = true
	} else {
		t.reports.Acked(user, s.upto)
	}
}

// PendingAcks returns the acknowledgements that have not been reported yet, by user.
func (t *Table) PendingAcks() map[string]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	pending := make(map[string]uint64, len(t.unreported))
	for user, s := range t.unreported {
		pending[user] = s.upto
	}
	for c := range t.checks {
		pending[c.user] = max(pending[c.user], c.seq)
	}
	return pending
}

// FlushAcks makes one attempt to store and report the pending acknowledgements now.
func (t *Table) FlushAcks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	_ = t.write(ctx, true) // they stay pending, and Run logs the failure
	t.mu.Lock()
	checks := maps.Clone(t.checks)
	t.mu.Unlock()
	for c := range checks {
		select {
		case <-c.done:
		case <-ctx.Done():
		}
	}
}
