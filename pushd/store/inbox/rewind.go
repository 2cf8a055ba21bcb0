package inbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// A store that is restored from a copy uses sequence numbers again that nodes and clients have
// already passed. This file detects that, so that they go back instead of skipping new messages.

var errRewound = errors.New("the store was lost or restored from a copy")

// Began is the position after which this node has seen every stored message that had a receiver here.
func (b *Inbox) Began() uint64 { return b.heard.from.Load() }

// reaches reports whether the stream of messages extends to a position.
func (b *Inbox) reaches(seq uint64) (bool, error) {
	if seq <= max(b.last.Load(), b.arriving.Load(), b.reader.written.Load()) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readMax)
	defer cancel()
	s, err := b.leaderStream(ctx)
	if err != nil {
		return false, errors.Join(store.ErrUnavailable, err)
	}
	end := s.CachedInfo().State.LastSeq
	b.reader.written.Store(end)
	return seq <= end, nil
}

// leaderStream returns the stream of messages with its state as the leader has it.
func (b *Inbox) leaderStream(ctx context.Context) (jetstream.Stream, error) {
	s, err := b.js.Stream(ctx, streamMessages)
	if err == nil && b.Replicas > 1 && s.CachedInfo().Cluster != nil && s.CachedInfo().Cluster.Leader == "" {
		err = store.ErrUnavailable
	}
	return s, err
}

// pastEnd takes over a request whose position lies past the end of the stream. A leader can be a
// moment behind the replica that the position came from, so a replicated store is asked twice.
func (r *reading) pastEnd(a store.Ask) bool {
	b := r.b
	switch stored, err := b.reaches(a.After); {
	case stored:
		return false
	case err != nil:
		a.Got(&store.Batch{Err: err})
	case b.Replicas > 1:
		time.AfterFunc(again, func() { b.recheckEnd(a) })
	default:
		a.Got(&store.Batch{Rewound: true, From: b.Began()})
	}
	return true
}

// recheckEnd is the second look of pastEnd.
func (b *Inbox) recheckEnd(a store.Ask) {
	switch stored, err := b.reaches(a.After); {
	case err == nil && !stored:
		a.Got(&store.Batch{Rewound: true, From: b.Began()})
	case err != nil || !b.Read(a):
		a.Got(&store.Batch{Err: store.ErrUnavailable})
	}
}

// checkHistory rewinds the node if the stream no longer holds the history that it has read.
func (b *Inbox) checkHistory(ctx context.Context) error {
	t, last := &b.messages, b.last.Load()
	common, err := b.commonHistory(ctx, last)
	if err == nil && common < last && b.Replicas > 1 { // see pastEnd
		sleep(ctx, again)
		common, err = b.commonHistory(ctx, last)
	}
	if err != nil || common == last {
		return err
	}
	b.Log.Warn("inbox: the store was lost or restored from a copy; clients are notified of a gap and resume from the store's last message", "read", last, "end", common)
	t.stop()
	t.giving.Lock()
	defer t.giving.Unlock()
	b.feed.end(errRewound)
	b.last.Store(common)
	b.forwarding.reset()
	b.arriving.Store(common)
	b.heard.from.Store(common)
	b.reader.written.Store(0)
	b.reader.recent.Store(nil)
	b.floors.forgetAfter(common)
	b.follows.stale.Store(true)
	if b.Rewound != nil {
		b.Rewound(common)
	}
	return nil
}

// commonHistory returns the position up to which the stream is the one that the node has read.
// A message that is newer than all that were read, with a number up to last, replaced another.
func (b *Inbox) commonHistory(ctx context.Context, last uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, readMax)
	defer cancel()
	s, err := b.leaderStream(ctx)
	if err != nil {
		return 0, err
	}
	state, read := s.CachedInfo().State, time.Unix(0, b.storedAt.Load())
	if state.LastSeq == last && state.Msgs > 0 && b.storedAt.CompareAndSwap(0, state.LastTime.UnixNano()) {
		return last, nil
	}
	common := min(last, state.LastSeq)
	if read.UnixNano() == 0 || !state.LastTime.After(read) {
		return common, nil
	}
	_, next, err := b.fromLeader(ctx, streamMessages, fmt.Appendf(nil, `{"next_by_subj":">","start_time":%q}`, read.Add(1).UTC().Format(time.RFC3339Nano)))
	if err != nil || next == 0 || next > common {
		return common, err
	}
	m, err := s.GetMsg(ctx, next)
	if err == nil && m.Time.After(read) {
		common = next - 1
	}
	return common, err
}
