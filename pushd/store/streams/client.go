// Package streams defines the JetStream streams of one shard: their names, subjects, record formats and metadata.
// Its Client makes the requests on which the other packages of the store are built.
package streams

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/singleflight"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// Timeouts and intervals of requests to JetStream.
const (
	RequestTimeout = 2 * time.Second       // for a read
	UpdateTimeout  = 5 * time.Second       // for a request that changes a stream or creates a consumer
	PollInterval   = 2 * time.Second       // between two checks of a stream's state
	RetryDelay     = time.Second           // after the store has refused a request
	ResendDelay    = 10 * time.Millisecond // after a conflict with a write that is not committed yet
	ReadyPoll      = 5 * time.Millisecond  // between two checks whether the store has opened
)

// Reasons why a node cannot use the store.
var (
	ErrDisconnected = errors.New("this node has no connection to the store")
	ErrOpening      = errors.New("the store is not open yet")
	ErrNoLeader     = errors.New("the store is not responding, or has no quorum")
	ErrRewound      = errors.New("the store was lost or restored from a copy")
)

// Config describes a shard and the connection to it.
type Config struct {
	Conn     *nats.Conn  // used only by the store
	Replicas int         // 1 or 3
	External bool        // the NATS servers are not embedded in nodes
	Shard    store.Shard // decides the positions of a new stream
	Knobs    Knobs
	Log      *slog.Logger
}

// Client makes requests to the streams until its connection is closed. It may be used from any goroutine.
// Its exported fields never change.
type Client struct {
	Config
	JS jetstream.JetStream

	replies    replies
	opening    singleflight.Group // see openJobs
	endQueries sync.Map           // an *endQuery for each stream
}

// New returns a Client. The streams need not exist yet.
func New(config Config) (*Client, error) {
	js, err := jetstream.New(config.Conn)
	if err != nil {
		return nil, err
	}
	c := &Client{Config: config, JS: js}
	return c, c.replies.subscribe(c.Conn)
}

// StallMax is how long maintenance waits for a store that makes no progress. It covers an election.
const StallMax = time.Minute

// Retry repeats a request until the store answers it, for up to StallMax.
func (c *Client) Retry(ctx context.Context, request func(context.Context) error) error {
	for end := time.Now().Add(StallMax); ; Sleep(ctx, RetryDelay/4) {
		soon, cancel := context.WithTimeout(ctx, UpdateTimeout)
		err := request(soon)
		cancel()
		refusal, ok := errors.AsType[*jetstream.APIError](err)
		if err == nil || ok && refusal.Code < 500 || natsformat.LacksSpace(err) || ctx.Err() != nil || c.Conn.IsClosed() || time.Now().After(end) {
			return err
		}
	}
}

// LeaderInfo returns the state of a stream as its leader has it. A stream of jobs or erasures that does not
// exist yet is reported as empty.
func (c *Client) LeaderInfo(ctx context.Context, stream string) (info *jetstream.StreamInfo, err error) {
	err = c.Retry(ctx, func(ctx context.Context) error {
		s, err := c.JS.Stream(ctx, stream)
		if err != nil {
			return err
		}
		info = s.CachedInfo()
		if !HasLeader(info) {
			return ErrNoLeader
		}
		return nil
	})
	if (stream == Jobs || stream == Erasures) && errors.Is(err, jetstream.ErrStreamNotFound) {
		return &jetstream.StreamInfo{}, nil
	}
	return info, err
}

// Purge deletes the records of a stream up to a position: those of a subject, or all if it is "".
func (c *Client) Purge(ctx context.Context, stream, subject string, upto uint64) error {
	if upto == 0 { // to JetStream, "before 1" means everything
		return nil
	}
	return c.Retry(ctx, func(ctx context.Context) error {
		s, err := c.JS.Stream(ctx, stream)
		if err != nil {
			return err
		}
		return s.Purge(ctx, jetstream.WithPurgeSubject(subject), jetstream.WithPurgeSequence(upto+1))
	})
}

// LeaderStream returns a stream with its state as the leader has it. A follower may be ahead; see StreamUpto.
func (c *Client) LeaderStream(ctx context.Context, stream string) (jetstream.Stream, error) {
	s, err := c.JS.Stream(ctx, stream)
	if err == nil && !HasLeader(s.CachedInfo()) {
		err = store.ErrUnavailable
	}
	return s, err
}

// Append writes a record that may be written twice, and returns its position.
func (c *Client) Append(ctx context.Context, subject string, data []byte) (seq uint64, err error) {
	err = c.Retry(ctx, func(ctx context.Context) error {
		ack, err := c.JS.Publish(ctx, subject, data)
		if err == nil {
			seq = ack.Sequence
		}
		return err
	})
	return seq, err
}

// Capacity is engine.Capacity for an embedded store with replicas, and 0 for any other store.
func (c *Client) Capacity(ctx context.Context) (smallest int64, all bool) {
	if c.Replicas == 1 || c.External {
		return 0, false
	}
	return engine.Capacity(ctx, c.Conn)
}

// IsConflict reports whether a conditional write has failed because the record had another revision.
func IsConflict(err error) bool {
	bad, ok := errors.AsType[*jetstream.APIError](err)
	return ok && (bad.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence || bad.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequenceConstant)
}

// Sleep waits for d, or until ctx is done.
func Sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}
