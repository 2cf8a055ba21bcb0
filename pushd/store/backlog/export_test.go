package backlog

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Serve answers requests together, as a worker does that finds them in its queue.
func (r *Reader) Serve(ctx context.Context, asks ...store.Ask) []*store.Batch {
	got := make([]*store.Batch, len(asks))
	for i := range asks {
		asks[i].Got = func(b *store.Batch) { got[i] = b }
	}
	r.serve(ctx, asks)
	return got
}

// CacheAll starts a cache that does not expire, and loads the whole log. It returns the bytes of the cached data.
func (r *Reader) CacheAll(ctx context.Context) (bytes int, err error) {
	c := newCache(r.client, &r.log.Info().State)
	for n := c.start / segmentLen; n <= r.log.Last()/segmentLen; n++ {
		c.due = append(c.due, n)
	}
	r.cache.Store(c)
	err = c.advance(ctx, nil)
	for _, s := range c.segments {
		for _, messages := range s.bySubject {
			bytes += len(messages) * entryOverhead
		}
	}
	return bytes, err
}

// FetchUpto reads a user's messages for a node whose position is upto.
func (r *Reader) FetchUpto(ctx context.Context, user string, after, upto uint64) *store.Batch {
	p := &part{subject: streams.MessageSubject(false, []byte(user)), at: after, upto: upto, bytesMax: batchBytes}
	q := &request{parts: []*part{p}, upto: upto, got: &store.Batch{From: after}}
	info, err := r.fetch(ctx, q.parts)
	q.got.Err = errors.Join(err, r.finish(ctx, q, limitsOf(info)))
	return q.got
}

// ExpiryChecker returns a function that checks for expired messages, and returns how many it has read in advance.
func (r *Reader) ExpiryChecker(ctx context.Context) func(*jetstream.StreamInfo) int {
	var e expiry
	return func(info *jetstream.StreamInfo) int {
		r.checkExpiry(ctx, &e, info)
		return len(e.next)
	}
}

func (r *Reader) MayExpire() bool { return mayExpire(r.log.Info()) }

// FillHeap makes the reader see a large store, and a heap that exceeds its limit whenever it has admitted a read.
// It returns the number of pauses for a garbage collection.
func (r *Reader) FillHeap() (pauses *int) {
	pauses = new(int)
	const limit = 256 << 20
	var used int64
	r.heap.heap = func() (int64, int64) {
		used += limit
		return used, limit
	}
	r.heap.collect = func() { used, *pauses = 0, *pauses+1 }
	c := newCache(r.client, &r.log.Info().State)
	c.storeBytes = 1 << 40
	r.cache.Store(c)
	return pauses
}

const ResumeInterval = resumeInterval

// SetClock must be called before the first read.
func (r *Reader) SetClock(now func() time.Time) { r.now = now }
