package backlog

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Look returns messages that are not to be delivered; see store.Ask.Look. The response for one user or group includes
// every message that was confirmed before the call, on any node, or it has Batch.More.
func (r *Reader) Look(ctx context.Context, a store.Ask) (got *store.Batch, err error) {
	if !r.log.Ready() {
		return nil, store.ErrUnavailable
	}
	a.Look = true
	if r.client.Replicas > 1 && a.All == nil {
		a.Confirmed, err = r.client.ConfirmedEnd(ctx, streams.Messages)
		if err != nil {
			return nil, err
		}
	}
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
