// Package engine carries messages between nodes, and keeps some of them on disk: a
// NATS server inside the node, or one that runs elsewhere. It is the only room that
// knows which. The server is a plain one: others come as clients, each with a
// connection of its own, so that a node which does not read holds up nobody else.
package engine

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/signal"
)

// Config is what an engine is opened with.
type Config struct {
	Node   string // its name, which no other of the fleet has
	Listen string // HOST:PORT for other nodes; ":0" chooses a port, "" listens nowhere
	Secret []byte // that all nodes of the fleet have, and nobody else; needed with Listen
	URL    string // of a NATS that runs elsewhere, or several with commas: none is started here
	Store  *Store // JetStream in the server inside; nil without. With a URL only whether it has Copies counts
	Shard  string // that Store belongs to, and from which Peers are seen; "" is the main shard
	Peers  []keeperapi.Peer
	Log    *slog.Logger

	Accepted []string // further secrets of other nodes, during a rotation
	Login    Login    // at the NATS of URL

	DamageCount uint64 // of the previous engine of this process

	IgnoreWarning func(text string) bool // selects warnings of the embedded server that are not logged; may be nil
}

// Login names the files with which a node logs in to an external NATS. Each may be empty. They are read for each connection.
type Login struct {
	Credentials   string // a user's JWT and seed
	CA, Cert, Key string // PEM
}

// Store is where JetStream keeps its streams.
type Store struct {
	Format Format // required

	Node string // see MetaSoleReplica
	Dir  string
	Max  int64         // bytes for streams; 0: nearly all that is free. Without Copies, a write beyond it fails at once
	Sync time.Duration // how often what is written is forced to disk; 0: before it is acknowledged
	// Copies is HOST:PORT for the two peers that keep the same streams; "" if this node
	// keeps them alone.
	Copies string
	// CopiesListen is the IP:PORT to listen on, if it differs from Copies.
	CopiesListen string
	// Brought is called when those have what this node Brings; may be nil.
	Brought func()
	// Opening is called after the checks of the start, and before the server can take a write; may be nil.
	Opening func()
	// Blanks are subjects whose messages mean nothing, each with more than its stream takes in a second.
	Blanks map[string]int
	// Portable returns the limit per subject and the metadata with which every release can open a stream; see
	// MakePortable. It may be nil.
	Portable func(jetstream.StreamConfig) jetstream.StreamConfig
	// Resumed skips the verification before the start: the previous process has just closed the
	// streams for an upgrade, and the other nodes are waiting.
	Resumed bool
	// Recovered has just verified the closed streams, or is nil.
	Recovered *Recovery
	// Progress follows the slow steps of the start; may be nil.
	Progress *Progress
}

// Engine is open until Close.
type Engine struct {
	cfg     Config
	server  *server.Server  // nil with a URL
	running *server.Options // its, under reloads
	reloads sync.Mutex
	keys    *identity // nil without a secret
	peers   signal.Signal[*[]keeperapi.Peer]
	ended   chan struct{}
	probe   *nats.Conn // to the external NATS; see External

	capacity int64 // bytes that the disk had for streams at the start
	storeMax int64 // the same, but at least the sum of the streams' limits

	reopens   sync.Mutex // held by reopen
	reopening bool       // under reloads
	isolation isolation

	held        atomic.Bool    // see HoldStore
	bringing    atomic.Bool    // this node does
	writeError  atomic.Bool    // the server has logged a write error since its streams were opened
	tasks       sync.WaitGroup // end with it
	damage      damage
	checkpoints checkpoints
	replay      replay
	disk        diskWatch
	storeBytes  atomic.Int64          // at the last call of Figures
	leaderless  atomic.Int64          // a time.Duration; see countLeaderless
	unreachable atomic.Pointer[error] // why a connection last failed
	tag         atomic.Uint32         // see Tag

	forgetting sync.Mutex // held by forgetClosed

	mu     sync.Mutex
	conns  []outbound // to end with the engine
	closed bool
}

// ErrNoStore is why Store has no connection.
var ErrNoStore = errors.New("the fleet has no message store: start a node with --inbox 1")

// ErrPortTaken is returned by Open if another process listens on one of the engine's ports.
var ErrPortTaken = errors.New("a port is already in use")

var errClosed = errors.New("the NATS engine is shut down")

// Open starts the server, unless there is a URL, and returns when it takes
// connections.
func Open(cfg Config) (*Engine, error) { return OpenContext(context.Background(), cfg) }

// OpenContext is Open, but gives up when ctx is done. ctx does not affect the open engine.
func OpenContext(ctx context.Context, cfg Config) (*Engine, error) {
	e := &Engine{cfg: cfg, ended: make(chan struct{})}
	e.SetPeers(cfg.Peers)
	e.held.Store(brings(cfg.Peers))
	if len(cfg.Secret) > 0 {
		e.keys = &identity{inbound: map[net.Conn]string{}}
		if _, err := e.keys.set(append([]string{string(cfg.Secret)}, cfg.Accepted...)); err != nil {
			return nil, err
		}
	}
	if cfg.URL != "" {
		var err error
		e.probe, err = e.connect(cfg.URL)
		return e, err
	}
	err := cfg.Store.interruptible(ctx, func() error {
		err := e.serve(ctx)
		if err == nil && ctx.Err() != nil {
			e.shutDown()
			err = ctx.Err()
		}
		return err
	})
	return e, err
}

// SetFleet derives the Tag from the fleet's secret.
func (e *Engine) SetFleet(secret string) {
	sum := sha256.Sum256([]byte("pushfleet tag " + secret))
	e.tag.Store(max(1, uint32(binary.LittleEndian.Uint16(sum[:]))))
}

// Tag tells this fleet's traffic from that of other fleets on the same external NATS, whose nodes
// may have the same names. It prevents accidents, not attacks. It is 0 until SetFleet is called.
func (e *Engine) Tag() uint16 { return uint16(e.tag.Load()) }

// Addr is where the server listens, with its real port; "" if it does not listen.
func (e *Engine) Addr() string {
	if e.server == nil || e.cfg.Listen == "" {
		return ""
	}
	return e.server.Addr().String()
}

// SetPeers says which other nodes there are. Only those that hold the fleet's store may have an Inbox.
func (e *Engine) SetPeers(peers []keeperapi.Peer) {
	if old, _ := e.Peers(); old == nil || !slices.Equal(old, peers) {
		e.peers.Set(&peers)
		e.follow(peers)
	}
}

// Peers are the other nodes, and a channel that is closed when they change.
func (e *Engine) Peers() ([]keeperapi.Peer, <-chan struct{}) {
	peers, changed := e.peers.Get()
	if peers == nil {
		return nil, changed
	}
	return *peers, changed
}

// Local returns a new connection on which to subscribe to what others publish to
// this node.
func (e *Engine) Local() (*nats.Conn, error) {
	if e.server == nil {
		return e.connect(e.cfg.URL)
	}
	return e.connect("", nats.InProcessServer(e.server), nats.PingInterval(idlePingEvery))
}

// Dial returns a new connection on which to publish to a peer. It does not wait for
// the peer: SetReconnectHandler and SetDisconnectErrHandler of the connection tell
// when it is there. It tries again for ever; what is published while there is nobody
// fails and is not kept.
func (e *Engine) Dial(p keeperapi.Peer) (*nats.Conn, error) {
	options := []nats.Option{nats.PingInterval(idlePingEvery)}
	if e.server != nil {
		options = append(options, nats.SyncQueueLen(replyQueue))
	}
	return e.dial("nats://"+p.Address, options...)
}

// replyQueue is the capacity of a subscription for a peer's reply, which an embedded server passes as one message.
// The library's default allocates 512 KiB for each question.
const replyQueue = 64

func (e *Engine) dial(url string, more ...nats.Option) (*nats.Conn, error) {
	if e.server == nil {
		return e.connect(e.cfg.URL, more...)
	}
	if e.keys == nil {
		return nil, errors.New("cannot connect to other nodes: the fleet secret is not set")
	}
	return e.connect(url, append(more, e.keys.client()...)...)
}

// Store returns a new connection to where JetStream is, or why there is none.
func (e *Engine) Store() (*nats.Conn, error) {
	if e.Copies() == 0 || e.Held() {
		return nil, ErrNoStore
	}
	if e.server == nil || e.cfg.Store != nil {
		return e.Local()
	}
	peers, _ := e.Peers()
	at := storeURLs(peers)
	if len(at) == 0 {
		return nil, ErrNoStore
	}
	return e.dial(strings.Join(at, ","))
}

func storeURLs(peers []keeperapi.Peer) (urls []string) {
	for _, p := range peers {
		if p.Inbox > 0 && p.Address != "" {
			urls = append(urls, "nats://"+p.Address)
		}
	}
	return urls
}

// UpdateStore lets a connection of Store fail over to the store nodes that are known now. It returns false if
// the connection leads to a former store node, and there is no other.
func (e *Engine) UpdateStore(c *nats.Conn) bool {
	peers, _ := e.Peers()
	return e.server == nil || e.cfg.Store != nil || followStore(c, peers)
}

// followStore also moves a connection away from a former store node that now runs as a gateway, because that node
// accepts the connection and never responds. The library's calls fail only for a closed connection.
func followStore(c *nats.Conn, peers []keeperapi.Peer) bool {
	current := c.ConnectedUrl() // SetServerPool changes this result without reconnecting
	former := slices.ContainsFunc(peers, func(p keeperapi.Peer) bool { return p.Inbox == 0 && "nats://"+p.Address == current })
	urls := storeURLs(peers)
	if len(urls) == 0 {
		return !former
	}
	_ = c.SetServerPool(urls)
	if former {
		_ = c.ForceReconnect()
	}
	return true
}

// Copies is how many nodes keep each stored message: 1, 3, or 0 where none does.
func (e *Engine) Copies() int {
	if e.cfg.Store != nil && e.cfg.Store.Copies == "" {
		return 1
	}
	if e.cfg.Store != nil {
		return copies
	}
	peers, _ := e.Peers()
	most := 0
	for _, p := range peers {
		most = max(most, p.Inbox)
	}
	return most
}

// Together tells whether a connection leads to one of three nodes that keep the same streams,
// whatever keepers have told.
func (e *Engine) Together(c *nats.Conn) bool {
	return e.server != nil && c.ConnectedClusterName() != ""
}

// Close ends all connections that the engine has given out, and the server. When ctx is done, that continues in the background.
func (e *Engine) Close(ctx context.Context) error {
	if err := e.cfg.Store.await(ctx, func() error { e.shutDown(); return nil }); err != nil {
		return fmt.Errorf("the embedded NATS server is still writing to disk: %w", err)
	}
	return nil
}

func (e *Engine) shutDown() {
	e.mu.Lock()
	conns := e.conns
	if !e.closed {
		close(e.ended)
	}
	e.conns, e.closed = nil, true
	e.mu.Unlock()
	e.tasks.Wait()
	e.peers.End()
	for _, c := range conns {
		c.Close()
	}
	if e.server == nil {
		return
	}
	e.saveCheckpoint()
	e.server.Shutdown()
	e.server.WaitForShutdown()
	e.recordStop()
}
