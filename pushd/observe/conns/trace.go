package conns

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// traces has publishers tell of their messages while somebody watches.
type traces struct {
	mu sync.Mutex
	n  int // under way
}

func (c *Conns) watchPublishers(more int) {
	c.traces.mu.Lock()
	defer c.traces.mu.Unlock()
	if c.traces.n += more; c.traces.n > 0 {
		c.Loops.Publisher.SetTrace(c.published)
	} else {
		c.Loops.Publisher.SetTrace(nil)
	}
}

// published shows a message to whoever watches its user.
func (c *Conns) published(user []byte, m *message.Message, hop broker.Hop, o message.Outcome, dropped push.DropReason) {
	name, tracer := string(user), c.Loops.Shared.Meters.Tracer
	if !tracer.Watched(name) {
		return
	}
	e := pushdapi.TraceEvent{At: time.Now(), User: name, Event: "publish", ID: string(m.ID.Val), Bytes: len(m.Data)}
	switch {
	case dropped != push.DropNone:
		e.Event, e.Note = "drop", dropped.String()
	case hop == broker.HopToStore:
		e.Note = "to the store"
	case hop == broker.HopFromStore:
		e.Event, e.Note = "arrive", "from the store"
	case hop == broker.HopFromFleet:
		e.Event, e.Note = "arrive", "from another node"
	case hop == broker.HopToFleet:
		e.Note = "not connected here, forwarded"
	case o == message.Absent:
		e.Note = "absent"
	case o == message.Kept:
		e.Note = "offline, buffered for replay"
	}
	tracer.Emit(e)
}

// Trace calls emit for what happens to a user until ctx is done or emit returns
// an error.
func (c *Conns) Trace(ctx context.Context, user string, emit func(pushdapi.TraceEvent) error) error {
	sub := c.Loops.Shared.Meters.Tracer.Watch(user)
	defer sub.Close()
	c.watchPublishers(1)
	defer c.watchPublishers(-1)
	for _, h := range c.Loops.Shared.Router.Connections(user) {
		if err := c.on(ctx, h, func(t *session.Table) { t.SetTraced(h, true) }); err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	lost := uint64(0)
	for {
		select {
		case <-ctx.Done():
			return nil
		case e := <-sub.C:
			e.Node = c.Node
			if err := emit(e); err != nil {
				return err
			}
			if now := sub.Lost(); now > lost {
				if err := emit(pushdapi.TraceEvent{Node: c.Node, At: time.Now(), User: user, Event: "lost", Queue: int64(now - lost),
					Note: "events skipped because this watcher read too slowly"}); err != nil {
					return err
				}
				lost = now
			}
		}
	}
}
