package cleaner

import (
	"context"
	"encoding/json"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// subjectCleaned carries a readcopy.Cleaned to all store nodes after each pass.
const subjectCleaned = "push.k1.cleaned"

// Serve listens to the other nodes until ctx is done.
func (c *Cleaner) Serve(ctx context.Context) error {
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
	return nil
}

// isInCharge reports whether this node cleans, which is the task of the leader's node.
func (c *Cleaner) isInCharge(info *jetstream.StreamInfo) bool {
	if c.client.External {
		return c.isFirst()
	}
	return info.Config.Replicas <= 1 || streams.HasLeader(info) && streams.StateOf(info, 0).Leader == c.client.Conn.ConnectedServerName()
}

func (c *Cleaner) announce(cleaned readcopy.Cleaned) error {
	c.copy.NoteCleaned(cleaned)
	if c.client.External {
		return nil
	}
	text, _ := json.Marshal(cleaned) // only numbers and texts
	return c.client.Conn.Publish(subjectCleaned, text)
}
