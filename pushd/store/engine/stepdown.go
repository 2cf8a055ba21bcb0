package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// CanStepDown reports whether the replica is connected to both others, so that the store can continue without it.
func (r *Replica) CanStepDown() bool {
	return r.server.JetStreamIsClustered() && r.server.NumRemotes() >= copies-1
}

// StepDown passes the leadership of this node's streams to other replicas, and waits until they have
// taken it. The server passes on the leadership of the cluster's metadata, which writes do not need,
// as the first step of its shutdown.
func (r *Replica) StepDown(ctx context.Context) error {
	asked := map[string]bool{}
	for {
		r.server.isolation.reports.RLock()
		account, err := r.server.JszAccount(&server.JSzOptions{Account: server.DEFAULT_GLOBAL_ACCOUNT, Streams: true})
		r.server.isolation.reports.RUnlock()
		if err != nil {
			return fmt.Errorf("engine: %w", err)
		}
		waiting := ""
		for _, s := range account.Streams {
			switch c := s.Cluster; {
			case c == nil || len(c.Replicas) == 0:
			case c.Leader == r.node:
				if waiting = s.Name; asked[s.Name] {
					continue
				}
				if err := r.server.JetStreamStepdownStream(server.DEFAULT_GLOBAL_ACCOUNT, s.Name); err != nil {
					return fmt.Errorf("engine: stream %s: %w", s.Name, err)
				}
				asked[s.Name] = true
			case c.Leader == "" && asked[s.Name]:
				waiting = s.Name
			}
		}
		if waiting == "" {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("engine: no other replica has taken over as leader of stream %s yet: %w", waiting, ctx.Err())
		case <-time.After(5 * time.Millisecond):
		}
	}
}
