package engine

import (
	"sync"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// A node without a store needs its NATS server only for nodes of release 0.9.0, so it starts the server for the first client.

// onDemand is that server's start, and the subscriptions that wait for it.
type onDemand struct {
	start func() error // nil if the engine has an external NATS, or has started its server at once

	mu      sync.Mutex
	waiting map[*subscription]bool
}

type subscription struct {
	subject string
	handle  func(*nats.Conn, *nats.Msg)
	conn    *nats.Conn // nil until there is a server
}

// Subscribe handles the messages that other nodes publish to a subject, one at a time. handle also gets the connection
// on which to respond.
func (t *Transport) Subscribe(subject string, handle func(*nats.Conn, *nats.Msg)) (end func(), err error) {
	d, s := &t.onDemand, &subscription{subject: subject, handle: handle}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.start != nil {
		d.waiting[s] = true
	} else {
		err = s.open(t)
	}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if delete(d.waiting, s); s.conn != nil {
			s.conn.Close()
		}
	}, err
}

func (s *subscription) open(t *Transport) error {
	c, err := t.local()
	if err != nil {
		return err
	}
	s.conn = c
	_, err = c.Subscribe(s.subject, func(m *nats.Msg) { s.handle(c, m) })
	return err
}

// startedServer returns the embedded server, and starts it if necessary.
func (t *Transport) startedServer() (*server.Server, error) {
	d := &t.onDemand
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.start == nil {
		return t.server.Load(), nil
	}
	if err := d.start(); err != nil {
		return nil, err
	}
	d.start = nil
	for s := range d.waiting {
		err := s.open(t)
		if err == nil {
			err = s.conn.FlushTimeout(writeMax) // so that the first client's messages have a subscriber
		}
		if err != nil {
			t.log.Error("engine: cannot accept messages from nodes of the last release", "err", err)
		}
	}
	return t.server.Load(), nil
}

// await waits for a start that is under way. The engine's lifetime has ended, so no further one succeeds.
func (d *onDemand) await() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.waiting)
}
