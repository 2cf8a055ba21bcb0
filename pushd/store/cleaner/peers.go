package cleaner

import (
	"context"
	"encoding/json"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	// subjectCleaned carries a readcopy.Cleaned to all store nodes after each pass.
	subjectCleaned = "push.k1.cleaned"
	// A node responds on this prefix and its name, because release 0.8.0 takes a silent node for one that cannot
	// skip surplus messages, and then hands inbox.messages_max back to the NATS server.
	appliesPrefix = "push.k1.node."
)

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
	context.AfterFunc(ctx, passes.Close)
	subject := string(streams.AppendName([]byte(appliesPrefix), []byte(node)))
	applies, err := c.client.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(nil) }) // the other node asks again
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, applies.Close)
	return nil
}

// isInCharge reports whether this node cleans, which is the task of the leader's node.
func (c *Cleaner) isInCharge(info *jetstream.StreamInfo) bool {
	return info.Config.Replicas <= 1 || streams.HasLeader(info) && streams.StateOf(info, 0).Leader == c.client.Conn.ConnectedServerName()
}

func (c *Cleaner) announce(cleaned readcopy.Cleaned) error {
	c.copy.NoteCleaned(cleaned)
	text, _ := json.Marshal(cleaned) // only numbers
	return c.client.Conn.Publish(subjectCleaned, text)
}
