package store

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// One port serves three kinds of streams. Whoever dials says which, and to which
// cluster it belongs: members of different clusters never speak raft with each
// other, whatever their configurations say.
const (
	helloMagic   = "pfk1"
	kindRaft     = 'r'
	kindCall     = 'c'
	kindAPI      = 'a'
	kindUnknown  = 0   // before the hello
	admitted     = 'y' // first byte to who dials for the API: without it nobody has read a request, so it can be sent elsewhere
	helloTimeout = 5 * time.Second

	callMax       = 64 << 10
	streamsMax    = 256  // connections but the API's; more are closed at once
	apiStreamsMax = 1024 // of the API, apart, so that they never take raft's place
)

// errAPIStreams is the reason when there is no room for another stream.
var errAPIStreams = fmt.Errorf("the limit of %d API streams between members is reached; try again later", apiStreamsMax)

// errDeaf is why a member speaks with nobody for a while.
var errDeaf = errors.New("this member is offline because of a disk error")

// link carries raft's streams, our calls and the API's streams.
type link struct {
	listener    net.Listener
	network     Network
	creds       *credentials         // nil = plain
	revoked     func([]byte) bool    // may be nil
	checkCaller func(net.Conn) error // may be nil
	advertise   string
	moved       sync.Map // old address to new address; see noteMove
	ident       *identity
	answer      func(call) reply
	log         *slog.Logger
	timeout     time.Duration

	raft    *streams
	api     *streams
	work    sync.WaitGroup
	reading sync.WaitGroup // streams that raft reads and has not closed

	mu    sync.Mutex
	conns map[*linkConn]struct{} // all open ones; nil once closed
	open  map[byte]int           // of these, by kind
	deaf  bool                   // no streams of raft for now
}

func newLink(c Config, ident *identity, answer func(call) reply) (*link, error) {
	l := &link{
		network: c.Network, revoked: c.Revoked, advertise: c.Advertise, ident: ident, answer: answer, log: c.Log, timeout: c.Timing.RPC,
		conns: map[*linkConn]struct{}{}, open: map[byte]int{}, checkCaller: c.CheckCaller,
	}
	var err error
	if c.TLS.used() {
		if l.creds, err = newCredentials(c.TLS, c.Log); err != nil {
			return nil, err
		}
	}
	if l.listener, err = c.Network.Listen(c.Listen); err != nil {
		return nil, fmt.Errorf("listen for members: %w", err)
	}
	if err := l.checkAddress(); err != nil {
		return nil, errors.Join(err, l.listener.Close())
	}
	l.raft, l.api = newStreams(l.advertise), newStreams(l.advertise)
	return l, nil
}

func (l *link) checkAddress() error {
	a := l.listener.Addr()
	if l.creds == nil && !loopback(a) {
		return fmt.Errorf("traffic between members needs TLS on %s: provide a CA, a certificate and a key, or listen on 127.0.0.1", a)
	}
	if l.advertise != "" {
		return nil
	}
	if t, ok := a.(*net.TCPAddr); ok && t.IP.IsUnspecified() {
		return fmt.Errorf("%s listens on all interfaces, so the other members cannot tell which address to connect to: set --raft-advertise", a)
	}
	l.advertise = a.String()
	return nil
}

// serve accepts connections until Close.
func (l *link) serve() {
	l.work.Go(func() {
		for {
			c, err := l.listener.Accept()
			if err != nil {
				select {
				case <-l.raft.closed:
					return
				case <-time.After(50 * time.Millisecond): // no descriptors, most likely
					l.log.Warn("cannot accept a connection from a member", "err", err)
					continue
				}
			}
			if t, err := l.track(c, kindUnknown); err == nil {
				l.work.Go(func() { l.greet(t) }) // ends in bounded time, or with Close
			}
		}
	})
}

// greet reads whom the connection is for, with a deadline for all of it, and
// hands it there.
func (l *link) greet(t *linkConn) {
	t.SetDeadline(time.Now().Add(helloTimeout))
	if l.creds != nil {
		t.Conn = tls.Server(t.Conn, l.creds.server())
	}
	kind, cluster, err := readHello(t)
	if err == nil && l.creds == nil && l.checkCaller != nil {
		err = l.checkCaller(t.Conn)
	}
	if err == nil {
		err = l.checkPeer(t)
	}
	switch {
	case err != nil:
	case kind == kindCall:
		err = l.serveCall(t)
		t.Close()
		if err != nil {
			l.log.Debug("a request from a member failed", "from", t.RemoteAddr(), "err", err)
		}
		return
	case cluster != l.ident.cluster() || cluster == "":
		err = fmt.Errorf("the peer belongs to cluster %q, but this member belongs to %q", cluster, l.ident.cluster())
	case kind == kindAPI:
		err = l.admit(t)
	case l.assign(t, kindRaft) != nil: // it comes again
		t.Close()
		return
	default:
		t.SetDeadline(time.Time{})
		t.read = true
		l.reading.Add(1)
		err = l.raft.hand(t, nil)
	}
	if err == nil {
		return
	}
	t.Close()
	if !errors.Is(err, net.ErrClosed) { // this member or its API is stopping
		l.log.Warn("rejected a connection on the Raft port", "from", t.RemoteAddr(), "err", err)
	}
}

// admit hands a stream to whoever accepts the API's.
func (l *link) admit(t *linkConn) error {
	if err := l.assign(t, kindAPI); err != nil {
		return err
	}
	select {
	case <-l.api.closed:
		return net.ErrClosed
	default:
	}
	if _, err := t.Write([]byte{admitted}); err != nil {
		return err
	}
	t.SetDeadline(time.Time{})
	return l.api.hand(t, time.After(helloTimeout))
}

func (l *link) serveCall(t net.Conn) error {
	var c call
	if err := json.NewDecoder(io.LimitReader(t, callMax)).Decode(&c); err != nil {
		return err
	}
	t.SetDeadline(time.Now().Add(2 * l.timeout)) // a join waits for its commit
	return json.NewEncoder(t).Encode(l.answer(c))
}

// call asks the member at the address.
func (l *link) call(ctx context.Context, address string, c call) (reply, error) {
	var r reply
	t, err := l.dial(ctx, address, kindCall)
	if err != nil {
		return r, err
	}
	defer t.Close()
	defer context.AfterFunc(ctx, func() { t.Close() })()
	if err := json.NewEncoder(t).Encode(c); err != nil {
		return r, fmt.Errorf("send request to %s: %w", address, err)
	}
	if err := json.NewDecoder(io.LimitReader(t, callMax)).Decode(&r); err != nil {
		return r, fmt.Errorf("read response from %s: %w", address, err)
	}
	return r, nil
}

func (l *link) dialAPI(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	t, err := l.dial(ctx, address, kindAPI)
	if err != nil {
		return nil, fmt.Errorf("dial the leader: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { t.Close() })
	_, err = io.ReadFull(t, make([]byte, 1))
	if !stop() {
		return nil, fmt.Errorf("dial the leader at %s: %w", address, ctx.Err())
	}
	if err != nil {
		t.Close()
		return nil, fmt.Errorf("the leader at %s did not accept the stream: %w", address, err)
	}
	return t, nil
}

func (l *link) dial(ctx context.Context, address string, kind byte) (net.Conn, error) {
	c, err := l.network.DialContext(ctx, address)
	if err != nil {
		return nil, err
	}
	t, err := l.track(c, kind)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { t.SetDeadline(time.Unix(1, 0)) })()
	if l.creds != nil {
		secure := tls.Client(c, l.creds.client(address))
		if err := secure.HandshakeContext(ctx); err != nil {
			t.Close()
			return nil, fmt.Errorf("TLS with %s: %w", address, err)
		}
		t.Conn = secure
		if err := l.checkPeer(t); err != nil {
			t.Close()
			return nil, fmt.Errorf("TLS with %s: %w", address, err)
		}
	}
	if _, err := t.Write(hello(kind, l.ident.cluster())); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func hello(kind byte, cluster string) []byte {
	return append(append([]byte(helloMagic), kind, byte(len(cluster))), cluster...)
}

func readHello(r io.Reader) (kind byte, cluster string, err error) {
	var head [len(helloMagic) + 2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, "", fmt.Errorf("hello: %w", err)
	}
	kind = head[len(helloMagic)]
	if string(head[:len(helloMagic)]) != helloMagic || kind != kindRaft && kind != kindCall && kind != kindAPI {
		return 0, "", errors.New("hello: the peer is not a keeper")
	}
	name := make([]byte, head[len(helloMagic)+1])
	if _, err := io.ReadFull(r, name); err != nil {
		return 0, "", fmt.Errorf("hello: %w", err)
	}
	return kind, string(name), nil
}

// Close ends all streams: raft's transport would leave those open that others
// have dialled.
func (l *link) Close() error {
	l.raft.Close()
	l.api.Close()
	l.listener.Close()
	l.mu.Lock()
	open := l.conns
	l.conns = nil
	l.mu.Unlock()
	for c := range open {
		c.raw.Close()
	}
	return nil
}

// wait returns, after Close, when nobody reads from our streams any more. raft
// does not wait for its own readers, and one that finds the disk closed when it
// wants to save a new term ends the process.
func (l *link) wait() {
	l.work.Wait()
	l.reading.Wait()
}

// deafen ends raft's streams and allows no others until it is called with
// false: to the other members this one is gone.
func (l *link) deafen(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deaf = on
	for c := range l.conns {
		if on && c.kind == kindRaft {
			c.raw.Close()
		}
	}
}

// track counts an open connection; the kind is known of those that we dial.
func (l *link) track(c net.Conn, kind byte) (*linkConn, error) {
	t := &linkConn{Conn: c, raw: c, link: l}
	l.mu.Lock()
	if l.conns != nil {
		l.conns[t] = struct{}{}
		l.open[kindUnknown]++
	}
	l.mu.Unlock()
	if err := l.assign(t, kind); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// assign notes what kind a connection is, if there may be one more of it.
func (l *link) assign(t *linkConn, kind byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.conns == nil, len(l.conns)-l.open[kindAPI] > streamsMax && kind != kindAPI:
		return net.ErrClosed
	case kind == kindRaft && l.deaf:
		return errDeaf
	case kind == kindAPI && l.open[kindAPI] >= apiStreamsMax:
		return errAPIStreams
	}
	l.open[t.kind]--
	t.kind = kind
	l.open[kind]++
	return nil
}

// linkConn is one open connection; Conn is replaced by its TLS form before
// anybody else uses it.
type linkConn struct {
	net.Conn
	raw  net.Conn
	link *link
	read bool   // counted in link.reading; set before raft has it
	kind byte   // of link.mu
	key  []byte // the other side's public key, once it is known; of link.mu
	done sync.Once
}

// Close is raft's last act on a stream that it reads. It closes the socket
// without the goodbye of TLS, which could block.
func (c *linkConn) Close() error {
	c.done.Do(func() {
		c.link.mu.Lock()
		defer c.link.mu.Unlock()
		if _, open := c.link.conns[c]; open {
			delete(c.link.conns, c)
			c.link.open[c.kind]--
		}
		if c.read {
			c.link.reading.Done()
		}
	})
	return c.raw.Close()
}

// SetDeadline acts on the socket: the TLS form may be just being made.
func (c *linkConn) SetDeadline(t time.Time) error { return c.raw.SetDeadline(t) }

// streams is a listener for those of one kind, after their hello.
type streams struct {
	addr     address
	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

func newStreams(advertise string) *streams {
	return &streams{addr: address(advertise), accepted: make(chan net.Conn), closed: make(chan struct{})}
}

// hand waits until the stream is accepted, at most until late.
func (s *streams) hand(c net.Conn, late <-chan time.Time) error {
	select {
	case s.accepted <- c:
		return nil
	case <-s.closed:
		return net.ErrClosed
	case <-late:
		return errors.New("timed out waiting for the connection to be accepted")
	}
}

// Accept returns the next stream.
func (s *streams) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Addr is where the others dial.
func (s *streams) Addr() net.Addr { return s.addr }

// Close refuses further streams.
func (s *streams) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

// raftStreams is raft's StreamLayer.
type raftStreams struct {
	*streams
	link *link
}

// Dial implements raft.StreamLayer.
func (r raftStreams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if moved, ok := r.link.moved.Load(string(address)); ok {
		return r.link.dial(ctx, moved.(string), kindRaft)
	}
	return r.link.dial(ctx, string(address), kindRaft)
}
