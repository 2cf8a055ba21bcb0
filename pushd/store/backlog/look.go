package backlog

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Look returns messages that are not to be delivered; see store.Ask.Look. The response for one user or group includes
// every message that was confirmed before the call, on any node, or it has Batch.More; but see store.Ask.Including. It leaves
// out the messages whose ttl has ended.
func (r *Reader) Look(ctx context.Context, a store.Ask) (got *store.Batch, err error) {
	if !r.log.Ready() {
		return nil, store.ErrUnavailable
	}
	if a.All != nil {
		return r.lookOnce(ctx, a)
	}
	if r.client.Replicas <= 1 {
		return r.page(ctx, a)
	}
	if a.Confirmed = r.log.Head(); a.Including != 0 && r.covers(a) {
		if got, err = r.page(ctx, a); err != nil || r.covers(a) { // an edit may have become known meanwhile
			return got, err
		}
	}
	if a.Confirmed, err = r.client.ConfirmedEnd(ctx, streams.Messages); err != nil {
		return nil, err
	}
	return r.page(ctx, a)
}

// covers reports whether the log up to a.Confirmed has all that a local page needs. An edit hides the earlier version on
// every node at once, so the page must also have each edit that this node has heard of.
func (r *Reader) covers(a store.Ask) bool {
	state, deletions := &r.log.Info().State, r.config.Deletions
	hasPosition := a.Including <= a.Confirmed && store.ShardOf(a.Including) == store.ShardOf(a.Confirmed)
	hasEdits := !deletions.HasEdits() || state.LastSeq <= a.Confirmed && deletions.Latest() <= state.LastTime.UnixMicro()
	return hasPosition && hasEdits
}

func (r *Reader) page(ctx context.Context, a store.Ask) (*store.Batch, error) {
	if a.Newest {
		return r.pageBefore(ctx, a)
	}
	return r.pageAfter(ctx, a)
}

// lookValid reads on until it has a message that is valid, so that the caller can continue after it.
func (r *Reader) lookValid(ctx context.Context, a store.Ask) (*store.Batch, error) {
	got, err := r.lookOnce(ctx, a)
	for err == nil && (len(got.Messages) > 0 || got.Passed > 0) {
		read, last := len(got.Messages), got.Passed
		if read > 0 {
			last = max(last, got.Messages[read-1].Seq)
		}
		got.Messages = slices.DeleteFunc(slices.Clone(got.Messages), func(m store.Message) bool { return r.hasExpired(&m) })
		got.Expired += int64(read - len(got.Messages))
		got.Waiting -= int64(read - len(got.Messages))
		if len(got.Messages) > 0 || !got.More {
			break
		}
		skipped := got
		got, err = r.lookOnce(ctx, store.Ask{Shard: a.Shard, To: a.To, Group: a.Group, Changes: a.Changes, Confirmed: a.Confirmed, After: last})
		if err == nil {
			got.From, got.Parked, got.Expired = skipped.From, skipped.Parked, skipped.Expired
			got.Missed = got.Missed || skipped.Missed
		}
	}
	return got, err
}

func (r *Reader) lookOnce(ctx context.Context, a store.Ask) (got *store.Batch, err error) {
	a.Look = true
	began := time.Now()
	for pause := streams.ReadyPoll; ; pause *= 2 {
		got, err = r.await(ctx, a)
		if err != nil || !got.Lags || time.Since(began) > streams.RequestTimeout {
			return got, err
		}
		streams.Sleep(ctx, pause)
	}
}

// await queues a request, and returns its response.
func (r *Reader) await(ctx context.Context, a store.Ask) (*store.Batch, error) {
	got := make(chan *store.Batch, 1)
	a.Got = func(b *store.Batch) { got <- b }
	if !r.Read(a) {
		return nil, store.ErrUnavailable
	}
	select {
	case b := <-got:
		return b, b.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
