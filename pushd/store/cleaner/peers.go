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

// presence is the node's subscription to its appliesSubject.
type presence struct {
	mu           sync.Mutex
	node         string
	subscription *streams.Subscription // nil before Serve, and while the node has withdrawn
	ended        bool
}

// Serve listens to the other nodes until ctx is done. node is the name of this node.
func (c *Cleaner) Serve(ctx context.Context, node string) error {
	if c.client.External {
		return nil
	}
	passes, err := c.client.Subscribe(subjectCleaned, func(m *nats.Msg) {
		var cleaned readcopy.Cleaned
		if json.Unmarshal(m.Data, &cleaned) == nil {
			c.copy.NoteCleaned(cleaned)
		}
	})
	if err != nil {
		return err
	}
	c.presence.node = node
	context.AfterFunc(ctx, func() {
		passes.Close()
		c.presence.mu.Lock()
		c.presence.ended = true
		c.presence.mu.Unlock()
		c.Withdraw()
	})
	return c.Rejoin()
}

// Withdraw makes this node look like one that does not skip surplus messages, also to itself.
func (c *Cleaner) Withdraw() {
	p := &c.presence
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.subscription != nil {
		p.subscription.Close()
		p.subscription = nil
	}
}

// Rejoin undoes Withdraw.
func (c *Cleaner) Rejoin() error {
	p := &c.presence
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.subscription != nil || p.ended {
		return nil
	}
	subscription, err := c.client.Subscribe(appliesSubject(p.node), func(m *nats.Msg) { _ = m.Respond(nil) }) // the other node asks again
	if err == nil {
		p.subscription = subscription
	}
	return err
}

// IsAbsentFrom reports whether a node is known to run no cleaner, because it is older, has withdrawn or is down.
func (c *Cleaner) IsAbsentFrom(ctx context.Context, node string) bool {
	_, err := c.client.Conn.RequestWithContext(ctx, appliesSubject(node), nil)
	return errors.Is(err, nats.ErrNoResponders)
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
		if !c.IsAbsentFrom(ctx, node) {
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
