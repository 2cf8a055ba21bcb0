package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Get returns a record of the stream Jobs from its leader. The revision is 0 if there is none.
func (c *Client) Get(ctx context.Context, key string) (value []byte, revision uint64, err error) {
	return c.GetIfExists(ctx, Jobs, NewestOf(JobPrefix+key))
}

// Put writes a record if it is still at a revision, and reports whether it was.
func (c *Client) Put(ctx context.Context, key string, value []byte, revision uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Knobs.Timeout.Get())
	defer cancel()
	if revision == 0 {
		if err := c.openJobs(ctx); err != nil {
			return false, err
		}
	}
	_, err := c.JS.Publish(ctx, JobPrefix+key, value, jetstream.WithExpectLastSequencePerSubject(revision),
		jetstream.WithRetryAttempts(math.MaxInt), jetstream.WithRetryWait(leaderPoll)) // until ctx is done, while no server receives the write
	if IsConflict(err) {
		return false, nil
	}
	return err == nil, err
}

// leaderPoll is the pause between two requests to a stream that has no leader yet.
const leaderPoll = 50 * time.Millisecond

// openJobs makes sure that the stream exists. Concurrent callers share one attempt. A stream that another node is
// creating may leave a request unanswered, so the attempts are short, and are repeated until ctx is done.
func (c *Client) openJobs(ctx context.Context) error {
	for {
		attempt := c.opening.DoChan(Jobs, func() (any, error) {
			soon, cancel := context.WithTimeout(context.Background(), RequestTimeout)
			defer cancel()
			return nil, c.createJobs(soon)
		})
		select {
		case <-ctx.Done():
			return ctx.Err()
		case result := <-attempt:
			if !errors.Is(result.Err, context.DeadlineExceeded) {
				return result.Err
			}
		}
	}
}

// createJobs reserves no disk space, because knobs limit the number and size of jobs.
func (c *Client) createJobs(ctx context.Context) error {
	_, err := c.JS.Stream(ctx, Jobs)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		_, err = c.JS.CreateStream(ctx, jetstream.StreamConfig{Name: Jobs, Subjects: []string{JobPrefix + ">"}, Storage: jetstream.FileStorage,
			Replicas: c.Replicas, MaxMsgsPerSubject: 1, MaxAge: pushdapi.JobLifetime, Duplicates: time.Second})
	}
	return err
}

// Drop deletes the records whose keys begin with a word and a dot. After a failure, they stay until they expire.
func (c *Client) Drop(ctx context.Context, word string) {
	ctx, cancel := context.WithTimeout(ctx, c.Knobs.Timeout.Get())
	defer cancel()
	if s, err := c.JS.Stream(ctx, Jobs); err == nil {
		_ = s.Purge(ctx, jetstream.WithPurgeSubject(JobPrefix+word+".>"))
	}
}

// CreateMany writes those records, by key, that do not exist yet. It retries until ctx is done while the stream
// does not respond, as is normal just after its creation.
func (c *Client) CreateMany(ctx context.Context, records map[string][]byte) error {
	if err := c.openJobs(ctx); err != nil {
		return err
	}
	swaps := make([]Swap, 0, len(records))
	for _, key := range slices.Sorted(maps.Keys(records)) {
		swaps = append(swaps, Swap{Subject: JobPrefix + key, Data: records[key]})
	}
	for {
		var refusal error
		err := c.SwapMany(ctx, swaps, func(_ int, err error) {
			if !IsConflict(err) {
				refusal = cmp.Or(refusal, err)
			}
		})
		if err == nil || ctx.Err() != nil || c.Conn.IsClosed() {
			return cmp.Or(err, refusal)
		}
		Sleep(ctx, leaderPoll)
	}
}

// DeleteMany deletes records of the stream Jobs. upto maps a key, which may have wildcards, to the last revision
// to delete. A revision must not be 0.
func (c *Client) DeleteMany(ctx context.Context, upto map[string]uint64) error {
	var bodies [][]byte
	for key, revision := range upto {
		bodies = append(bodies, fmt.Appendf(nil, `{"filter":%q,"seq":%d}`, JobPrefix+key, revision+1))
	}
	return c.pipeline(ctx, leaderWindow, requestsTo("$JS.API.STREAM.PURGE."+Jobs, bodies), func(_ int, m *nats.Msg) error { return refusalOf(m) })
}
