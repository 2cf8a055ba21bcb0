package engine

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// Who has not answered for pingEvery*pingsOut is gone. A write that takes longer than
// writeMax ends the connection.
const (
	pingEvery = time.Second
	pingsOut  = 2
	writeMax  = 3 * time.Second
	dialMax   = 2 * time.Second
	retryMax  = 2 * time.Second

	// When many nodes start together, each has hundreds of handshakes to do, and giving up on one wastes the
	// work of both sides. So a handshake gets more time for each connection that the node has or will have, up to a limit.
	handshakeEach = 200 * time.Millisecond
	handshakeMax  = 20 * time.Second

	// A node has a connection to every other node, so these must cost nothing while they are idle.
	// The kernel ends such a connection when data stays unacknowledged for writeMax.
	idlePingEvery = 2 * time.Minute
)

func (t *Transport) handshakeTime() time.Duration {
	peers, _ := t.Peers()
	t.mu.Lock()
	defer t.mu.Unlock()
	return min(dialMax+time.Duration(max(len(peers), len(t.conns)))*handshakeEach, handshakeMax)
}

func (t *Transport) connect(url string, more ...nats.Option) (*nats.Conn, error) {
	timeout := t.handshakeTime()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, errClosed
	}
	d := newDialer()
	o := []nats.Option{
		nats.Name(t.node), nats.PingInterval(pingEvery), nats.MaxPingsOutstanding(pingsOut), nats.FlusherTimeout(writeMax),
		nats.Timeout(timeout),
		nats.MaxReconnects(-1), nats.CustomReconnectDelay(d.delay), nats.RetryOnFailedConnect(true), nats.ReconnectBufSize(-1),
		nats.IgnoreAuthErrorAbort(), // without it, a password that is refused twice closes the connection for good
		nats.NoCallbacksAfterClientClose(), nats.ErrorHandler(t.complain), nats.ReconnectErrHandler(t.unreached(url)),
		nats.ReconnectOnFlusherError(), // after a write timeout, TLS refuses all further writes
		nats.SetCustomDialer(d),
	}
	key := &serverKey{}
	c, err := nats.Connect(url, slices.Concat(o, t.login.options(t.log), more, []nats.Option{key.record})...)
	if err != nil { // it may quote the URL
		return nil, errors.New(redact.Text(err.Error()))
	}
	t.conns = append(t.conns, outbound{c, key})
	go t.forgetClosed() // ends within handshakeMax for each connection
	return c, nil
}

// forgetClosed must not delay a caller or hold e.mu while it asks the connections: IsClosed waits for a handshake, and
// the handshake with a frozen node lasts until its timeout.
func (t *Transport) forgetClosed() {
	if !t.forgetting.TryLock() {
		return
	}
	defer t.forgetting.Unlock()
	t.mu.Lock()
	conns := slices.Clone(t.conns)
	t.mu.Unlock()
	closed := slices.DeleteFunc(conns, func(c outbound) bool { return !c.IsClosed() })
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conns = slices.DeleteFunc(t.conns, func(c outbound) bool { return slices.Contains(closed, c) })
}

// outbound is a connection that the engine has dialled.
type outbound struct {
	*nats.Conn
	key *serverKey
}

// serverKey is the key that a server presented in a connection's latest TLS handshake. It replaces
// nats.Conn.TLSConnectionState, which races with a reconnect and reports nothing until the login is complete.
type serverKey struct{ atomic.Pointer[string] }

// record is a nats.Option. It stores each key before the key is verified, so a rotation of the secret either
// fails the handshake or finds the key.
func (k *serverKey) record(o *nats.Options) error {
	if o.TLSConfig == nil || o.TLSConfig.VerifyConnection == nil {
		return nil
	}
	verify := o.TLSConfig.VerifyConnection
	o.TLSConfig.VerifyConnection = func(s tls.ConnectionState) error {
		k.Store(new(presentedKey(s)))
		return verify(s)
	}
	return nil
}

// External returns the largest message that the external NATS takes, or why the node has no
// connection to it. Both are zero for an embedded server.
func (t *Transport) External() (maxPayload int64, err error) {
	switch {
	case t.probe == nil:
		return 0, nil
	case t.probe.IsConnected():
		return t.probe.MaxPayload(), nil
	}
	if cause := t.unreachable.Load(); cause != nil {
		return 0, fmt.Errorf("no connection to %s: %w", redact.URL(t.url), *cause)
	}
	return 0, fmt.Errorf("no connection to %s", redact.URL(t.url))
}

// retryDelay before the n-th attempt: none before the first, which is the one that
// nobody waits for.
func retryDelay(n int) time.Duration {
	if n <= 1 {
		return 0
	}
	return backoff.Delay(n-2, 50*time.Millisecond, retryMax)
}

func (t *Transport) complain(_ *nats.Conn, s *nats.Subscription, err error) {
	if errors.Is(err, nats.ErrAuthorization) || errors.Is(err, nats.ErrAuthExpired) || errors.Is(err, nats.ErrAuthRevoked) {
		t.unreachable.Store(&err)
	}
	subject := ""
	if s != nil {
		subject = s.Subject
	}
	t.log.Warn("engine: NATS connection error", "subject", subject, "err", err)
}

// unreached tells once of each reason why a server is not reached.
func (t *Transport) unreached(url string) nats.ConnErrHandler {
	var told string // callbacks of a connection come one by one
	return func(c *nats.Conn, err error) {
		if errors.Is(err, nats.ErrNoServers) || errors.Is(err, errLater) {
			return
		}
		if t.unreachable.Store(&err); err.Error() == told {
			return
		}
		told = err.Error()
		t.log.Warn("engine: cannot reach a NATS server; retrying", "url", redact.URL(url), "err", err)
	}
}
