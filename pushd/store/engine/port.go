package engine

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// port accepts the connections of other nodes. A node that names a Protocol in its TLS handshake gets a direct
// connection. Any other is a client of the NATS server: a node without a store, or a node of release 0.9.0.
type port struct {
	listener net.Listener
	services sync.Map // of *service, by Protocol
}

// service is the handler of one protocol.
type service struct {
	ctx   context.Context // ends its connections
	serve func(*Conn)
}

// acceptPause follows a failed accept, for example without a free descriptor.
const acceptPause = 100 * time.Millisecond

// listen opens the port. The kernel ends the connections of a host that has vanished.
func (t *Transport) listen(address string) error {
	if t.keys == nil {
		return errors.New("engine: accepting other nodes needs the fleet secret")
	}
	config := net.ListenConfig{KeepAlive: idlePingEvery, Control: limitRetransmits}
	config.SetMultipathTCP(false)
	listener, err := config.Listen(context.Background(), "tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w: %w", ErrPortTaken, err)
	}
	if err != nil {
		return fmt.Errorf("engine: %w", err)
	}
	t.port.listener = listener
	go func() { // ends with the listener
		for {
			socket, err := listener.Accept()
			switch {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				time.Sleep(acceptPause)
			default:
				go t.greet(socket)
			}
		}
	}()
	return nil
}

// greet serves a connection until it ends.
func (t *Transport) greet(socket net.Conn) {
	defer socket.Close()
	raw := withRawCalls(socket)
	secured := tls.Server(raw, t.keys.tls(string(ProtocolLink), string(ProtocolAsk)))
	_ = socket.SetDeadline(time.Now().Add(handshakeMax))
	if err := secured.HandshakeContext(t.open); err != nil {
		t.log.Debug("engine: a TLS handshake has failed", "from", socket.RemoteAddr(), "err", err)
		if errors.Is(err, errStranger) {
			t.log.Warn("engine: refused a connection", "from", socket.RemoteAddr(), "err", err)
		}
		return
	}
	protocol := Protocol(secured.ConnectionState().NegotiatedProtocol)
	if protocol == "" {
		_ = socket.SetDeadline(time.Time{})
		t.passToServer(secured)
		return
	}
	c := newConn(secured)
	to, _ := c.Receive() // another node may have taken over the address of the one that is meant
	from, err := c.Receive()
	if err != nil || string(to) != t.node {
		return
	}
	s, ok := t.port.services.Load(protocol)
	if !ok {
		return
	}
	defer context.AfterFunc(s.(*service).ctx, c.Close)()
	if c.From = string(from); c.Send(nil) == nil {
		_ = socket.SetDeadline(time.Time{})
		s.(*service).serve(c)
	}
}

// passToServer copies in both directions until one side closes.
func (t *Transport) passToServer(client net.Conn) {
	s, err := t.startedServer()
	if err != nil {
		return
	}
	pipe, err := s.InProcessConn()
	if err != nil { // the server is shutting down
		return
	}
	defer pipe.Close()
	go func() { // ends with either connection
		defer pipe.Close()
		_, _ = io.Copy(pipe, client)
	}()
	_, _ = io.Copy(client, pipe)
}

// Serve calls serve for each direct connection of a protocol, on a goroutine of its own. end closes these connections.
func (t *Transport) Serve(protocol Protocol, serve func(*Conn)) (end func()) {
	ctx, cancel := context.WithCancel(t.open)
	t.port.services.Store(protocol, &service{ctx, serve})
	return func() {
		t.port.services.Delete(protocol)
		cancel()
	}
}

func (p *port) close() {
	if p.listener != nil {
		p.listener.Close()
	}
}

// Addr is where the node listens, with its real port; "" if it does not listen.
func (t *Transport) Addr() string {
	if t.port.listener == nil {
		return ""
	}
	return t.port.listener.Addr().String()
}
