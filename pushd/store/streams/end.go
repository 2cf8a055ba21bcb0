package streams

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// StreamUpto is LeaderStream for a caller that takes an end before the position seq as a loss.
//
// A leader reports the records that it has applied. Under load it can be seconds behind its followers, and it may
// not know that it has been replaced. So an earlier end counts only after a quorum has confirmed it.
func (c *Client) StreamUpto(ctx context.Context, stream string, seq uint64) (jetstream.Stream, error) {
	s, err := c.LeaderStream(ctx, stream)
	if err != nil || s.CachedInfo().State.LastSeq >= seq || s.CachedInfo().Config.Replicas <= 1 {
		return s, err
	}
	if err := c.AwaitApplied(ctx, stream); err != nil {
		return nil, err
	}
	return c.LeaderStream(ctx, stream)
}

// AwaitApplied returns when a leader with a quorum has applied all records that were committed before the call.
// It deletes position 0, which never exists. That request passes through the stream's Raft log like a write, but
// uses no position, so it cannot hide a loss.
func (c *Client) AwaitApplied(ctx context.Context, stream string) error {
	m, err := c.Conn.RequestWithContext(ctx, deletePrefix+stream, deletionOf(0))
	if err != nil {
		return err
	}
	if err := refusalOf(m); !mayBeGone(err) {
		return err
	}
	return nil
}
