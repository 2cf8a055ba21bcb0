package cleaner

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	// subjectCleaned carries a readcopy.Cleaned to all store nodes after each pass.
	subjectCleaned = "push.k1.cleaned"
	// A node responds on this prefix and its name to show that it skips surplus messages.
	appliesPrefix = "push.k1.node."
)

func appliesSubject(node string) string {
	return string(streams.AppendName([]byte(appliesPrefix), []byte(node)))
}

// Serve listens to the other nodes until ctx is done. node is the name of this node.
func (c *Cleaner) Serve(ctx context.Context, node string) error {
	if c.client.External {
		return nil
	}
	handlers := map[string]nats.MsgHandler{
		appliesSubject(node): func(m *nats.Msg) { _ = m.Respond(nil) }, // the other node asks again
		subjectCleaned: func(m *nats.Msg) {
			var cleaned readcopy.Cleaned
			if json.Unmarshal(m.Data, &cleaned) == nil {
				c.copy.NoteCleaned(cleaned)
			}
		},
	}
	for subject, handle := range handlers {
		subscription, err := c.client.Subscribe(subject, handle)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, subscription.Close)
	}
	return nil
}

// AllApplyCount reports whether all these nodes confirm that they skip surplus messages.
func (c *Cleaner) AllApplyCount(ctx context.Context, nodes []string) bool {
	ctx, cancel := context.WithTimeout(ctx, streams.RetryDelay)
	defer cancel()
	var silent atomic.Bool
	var requests sync.WaitGroup
	for _, node := range nodes {
		requests.Go(func() {
			if _, err := c.client.Conn.RequestWithContext(ctx, appliesSubject(node), nil); err != nil {
				silent.Store(true)
			}
		})
	}
	requests.Wait()
	return !silent.Load()
}

// isInCharge reports whether this node cleans. That is the task of the leader's node. If that node has no cleaner, as
// during a rollback, it falls to the first replica by name that has one.
func (c *Cleaner) isInCharge(ctx context.Context, info *jetstream.StreamInfo) bool {
	if info.Config.Replicas <= 1 {
		return true
	}
	if !streams.HasLeader(info) {
		return false
	}
	state := streams.StateOf(info, 0)
	candidates := []string{state.Leader}
	for _, replica := range state.Replicas {
		candidates = append(candidates, replica.Node)
	}
	ctx, cancel := context.WithTimeout(ctx, streams.RetryDelay)
	defer cancel()
	for _, node := range candidates {
		if node == c.client.Conn.ConnectedServerName() {
			return true
		}
		if _, err := c.client.Conn.RequestWithContext(ctx, appliesSubject(node), nil); !errors.Is(err, nats.ErrNoResponders) {
			break
		}
	}
	return false
}

func (c *Cleaner) announce(cleaned readcopy.Cleaned) error {
	c.copy.NoteCleaned(cleaned)
	text, _ := json.Marshal(cleaned) // only numbers
	return c.client.Conn.Publish(subjectCleaned, text)
}
