package streams

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// endQuery lets the callers of ConfirmedEnd for one stream share their requests, each of which costs as much as a write.
type endQuery struct {
	begun atomic.Uint64 // counts the requests
	turn  chan struct{} // held during a request; guards the fields below

	answered uint64 // the number of the last request that has succeeded
	end      uint64 // its result
}

// ConfirmedEnd returns a position that covers every write which any node had confirmed before the call. From then on,
// the stream's leader has these writes too. It waits for a leader as long as a write does, and then returns
// store.ErrUnavailable.
func (c *Client) ConfirmedEnd(ctx context.Context, stream string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Knobs.Timeout.Get())
	defer cancel()
	shared, _ := c.endQueries.LoadOrStore(stream, &endQuery{turn: make(chan struct{}, 1)})
	q := shared.(*endQuery)
	earlier := q.begun.Load()
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return 0, errors.Join(store.ErrUnavailable, ctx.Err())
	}
	for wait := RetryDelay / 2; q.answered <= earlier; wait += RetryDelay / 2 { // a request during an election gets no response
		number := q.begun.Add(1)
		end, err := c.queryEnd(ctx, stream, wait)
		switch {
		case err == nil:
			q.answered = number
			q.end = end
		case ctx.Err() != nil:
			return 0, errors.Join(store.ErrUnavailable, err)
		default:
			Sleep(ctx, leaderPoll)
		}
	}
	return q.end, nil
}

// queryEnd reaches a quorum first, because a leader that is cut off does not know at once that it has been replaced.
func (c *Client) queryEnd(ctx context.Context, stream string, timeout time.Duration) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := c.AwaitApplied(ctx, stream); err != nil {
		return 0, err
	}
	s, err := c.LeaderStream(ctx, stream)
	if err != nil {
		return 0, err
	}
	return s.CachedInfo().State.LastSeq, nil
}
