package engine

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
)

// Line keeps a connection to one peer, and dials again whenever it breaks.
type Line struct {
	way    signal.Signal[Way]
	cancel context.CancelFunc
}

// Way is the present connection of a line. At most one field is set.
type Way struct {
	Direct *Conn
	// NATS leads to the external NATS, or to the server inside a node of release 0.9.0. It may not be connected yet.
	NATS *nats.Conn
}

// Way returns the line's connection, and a channel that is closed when that changes.
func (l *Line) Way() (Way, <-chan struct{}) { return l.way.Get() }

// Close ends the line. It does not wait for the peer.
func (l *Line) Close() {
	if way, _ := l.Way(); way.NATS != nil {
		way.NATS.Close() // it sends what it has buffered
	}
	l.cancel()
}

// Connect returns a line to a peer, without waiting for the peer. receive gets the messages that come back on a direct
// connection, one at a time. The line ends with the engine at the latest.
func (t *Transport) Connect(p keeperapi.Peer, protocol Protocol, receive func(message []byte)) (*Line, error) {
	l := &Line{cancel: func() {}}
	switch {
	case t.url != "":
		c, err := t.Dial(p)
		l.way.Set(Way{NATS: c})
		return l, err
	case t.keys == nil:
		return nil, errNoSecret
	case t.open.Err() != nil:
		return nil, errClosed
	}
	var ctx context.Context
	ctx, l.cancel = context.WithCancel(t.open)
	go t.keepDialing(ctx, l, p, protocol, receive)
	return l, nil
}

func (t *Transport) keepDialing(ctx context.Context, l *Line, p keeperapi.Peer, protocol Protocol, receive func([]byte)) {
	told := ""
	for attempt := 1; (lifetime{ctx}).wait(time.After(retryDelay(attempt))); attempt++ {
		c, err := t.dialDirect(ctx, p, protocol)
		switch {
		case err == nil:
			l.useDirect(ctx, c, receive)
			attempt = 1
		case errors.Is(err, errLastRelease):
			t.useNATS(ctx, l, p)
			attempt = 1
		case err.Error() != told && ctx.Err() == nil:
			told = err.Error()
			t.log.Warn("engine: cannot reach another node; retrying", "node", p.ID, "at", p.Address, "err", err)
		}
	}
}

var errLastRelease = errors.New("the other node has no direct connections")

func (t *Transport) dialDirect(ctx context.Context, p keeperapi.Peer, protocol Protocol) (_ *Conn, err error) {
	dialer := net.Dialer{Timeout: dialMax, KeepAlive: idlePingEvery, Control: limitRetransmits}
	socket, err := dialer.DialContext(ctx, "tcp", p.Address)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	defer func() {
		if err != nil {
			socket.Close()
		}
		if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Source != nil {
			err = failed.Err // without the local port, the same cause has the same text
		}
	}()
	_ = socket.SetDeadline(time.Now().Add(t.handshakeTime()))
	raw := withRawCalls(socket)
	secured := tls.Client(raw, t.keys.dialing(raw, protocol))
	if err := secured.Handshake(); err != nil {
		return nil, err
	}
	if secured.ConnectionState().NegotiatedProtocol == "" {
		return nil, errLastRelease
	}
	c := newConn(secured)
	if err := errors.Join(c.Send([]byte(p.ID)), c.Send([]byte(t.node))); err != nil {
		return nil, err
	}
	if _, err := c.Receive(); err != nil {
		return nil, err
	}
	return c, socket.SetDeadline(time.Time{})
}

// useDirect returns when the connection has ended.
func (l *Line) useDirect(ctx context.Context, c *Conn, receive func([]byte)) {
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	l.way.Set(Way{Direct: c})
	defer l.way.Set(Way{})
	for {
		message, err := c.Receive()
		if err != nil {
			return
		}
		receive(message)
	}
}

// useNATS returns when the connection to a node of release 0.9.0 has broken, because its next process may be newer.
func (t *Transport) useNATS(ctx context.Context, l *Line, p keeperapi.Peer) {
	broken, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := t.Dial(p, nats.DisconnectErrHandler(func(*nats.Conn, error) { cancel() }))
	if err != nil { // the engine is closing
		return
	}
	defer c.Close()
	l.way.Set(Way{NATS: c})
	defer l.way.Set(Way{})
	<-broken.Done()
}
