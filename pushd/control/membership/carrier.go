package membership

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// carrier sends the frames of one link. Its line is dialled on first use, and again when the engine has reopened.
type carrier struct {
	engine *atomic.Pointer[engine.Engine]
	to     keeperapi.Peer

	direct atomic.Bool // the last frame took a direct connection

	// For NATS.
	subject, sender string
	fragmenting     sync.Mutex
	fragments       link.Sender

	mu    sync.Mutex
	line  *engine.Line
	from  *engine.Engine // of line
	ended bool
}

var errNotConnected = errors.New("there is no connection to the other node")

// Send implements fleet.Carrier.
func (c *carrier) Send(frame []byte) error {
	way, e, err := c.way()
	c.direct.Store(way.Direct != nil)
	switch {
	case err != nil:
		return err
	case way.Direct != nil:
		return way.Direct.Send(frame)
	case way.NATS == nil:
		return errNotConnected
	}
	c.fragmenting.Lock() // the frame that closes a link can overlap with a caller of Flush
	defer c.fragmenting.Unlock()
	c.fragments.Send = func(message []byte) error { return way.NATS.PublishRequest(c.subject, c.sender, message) }
	return c.fragments.Put(frame, e.Tag(), int(way.NATS.MaxPayload()))
}

// Prompt implements fleet.Carrier. The library for NATS can wait for a handshake.
func (c *carrier) Prompt() bool { return c.direct.Load() }

func (c *carrier) way() (engine.Way, *engine.Engine, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.engine.Load(); c.line == nil || e != nil && e != c.from {
		if e == nil || c.ended {
			return engine.Way{}, nil, link.ErrNoTransport
		}
		line, err := e.Connect(c.to, engine.ProtocolLink, func([]byte) {})
		if err != nil {
			return engine.Way{}, nil, err
		}
		c.line, c.from = line, e // the previous line has ended with its engine
	}
	way, _ := c.line.Way()
	return way, c.from, nil
}

// Close implements fleet.Carrier.
func (c *carrier) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	if c.line != nil {
		c.line.Close()
	}
}
