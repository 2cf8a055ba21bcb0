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

	// For NATS.
	subject, sender string
	fragments       link.Sender

	mu    sync.Mutex
	line  *engine.Line
	from  *engine.Engine // of line
	ended bool
}

var errNotConnected = errors.New("there is no connection to the other node")

// send is link.Config.Send.
func (c *carrier) send(frame []byte) error {
	way, e, err := c.way()
	switch {
	case err != nil:
		return err
	case way.Direct != nil:
		return way.Direct.Send(frame)
	case way.NATS == nil:
		return errNotConnected
	}
	c.fragments.Send = func(message []byte) error { return way.NATS.PublishRequest(c.subject, c.sender, message) }
	return c.fragments.Put(frame, e.Tag(), int(way.NATS.MaxPayload()))
}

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

func (c *carrier) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	if c.line != nil {
		c.line.Close()
	}
}
