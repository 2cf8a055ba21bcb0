// Package engine runs the NATS server inside a node, or connects to an external one. No other package knows which.
// It also has the node's port for other nodes, and the direct connections between them (port.go, line.go).
package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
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
	// SharedSyncs has the prefixes of all subjects of the streams whose concurrent writes share a sync; see commit.go.
	SharedSyncs map[string][]string
	// Portable returns the configuration that release 0.8.0 left in a stopped store; see undoPortable. It may be nil.
	Portable func(jetstream.StreamConfig) jetstream.StreamConfig
	// Resumed skips the verification before the start: the previous process has just closed the
	// streams for an upgrade, and the other nodes are waiting.
	Resumed bool
	// Recovered has just verified the closed streams, or is nil.
	Recovered *Recovery
	// Progress follows the slow steps of the start; may be nil.
	Progress *Progress
}

// Engine opens and closes its three parts together. Pass on only the part that a caller needs.
type Engine struct {
	*Transport
	Replica   *Replica   // nil unless the embedded server has a store
	Integrity *Integrity // likewise

	embedded      *natsServer // nil with a URL
	earlierDamage uint64      // Config.DamageCount
	end           func()      // ends the lifetime of the tasks
	tasks         sync.WaitGroup
}

// lifetime is done when the engine begins to close.
type lifetime struct{ context.Context }

// wait waits for a timer, and returns false if the engine closes first.
func (l lifetime) wait(timer <-chan time.Time) bool {
	select {
	case <-l.Done():
		return false
	case <-timer:
		return true
	}
}

// ErrNoStore is why Store has no connection.
var ErrNoStore = errors.New("the fleet has no message store: start a node with --inbox 1")

// ErrPortTaken is returned by Open if another process listens on one of the engine's ports.
var ErrPortTaken = errors.New("a port is already in use")

var errClosed = errors.New("the NATS engine is shut down")

// Open returns when the engine accepts connections.
func Open(cfg Config) (*Engine, error) { return OpenContext(context.Background(), cfg) }

// OpenContext is Open, but gives up when ctx is done. ctx does not affect the open engine.
func OpenContext(ctx context.Context, cfg Config) (*Engine, error) {
	open, end := context.WithCancel(context.Background())
	e := &Engine{earlierDamage: cfg.DamageCount, end: end,
		Transport: &Transport{node: cfg.Node, url: cfg.URL, shard: cfg.Shard, login: cfg.Login, log: cfg.Log, open: open}}
	e.onDemand.waiting = map[*subscription]bool{}
	f := filesOf(cfg)
	if f.replicated() {
		e.ownCopies = copies
	} else if cfg.Store != nil {
		e.ownCopies = 1
	}
	e.SetPeers(cfg.Peers)
	e.held.Store(brings(cfg.Peers))
	if len(cfg.Secret) > 0 {
		e.keys = &identity{sockets: map[net.Conn]string{}}
		if _, err := e.keys.set(append([]string{string(cfg.Secret)}, cfg.Accepted...)); err != nil {
			return nil, err
		}
	}
	if cfg.URL != "" {
		var err error
		e.probe, err = e.connect(cfg.URL)
		return e, err
	}
	e.embedded = &natsServer{files: f}
	if cfg.Store != nil {
		e.Replica = &Replica{files: f, server: e.embedded, transport: e.Transport, ended: lifetime{open}}
		e.Integrity = &Integrity{files: f, server: e.embedded, transport: e.Transport, ended: lifetime{open}, reopen: e.Replica.reopen}
		e.Replica.damage = e.Integrity.Damage
	}
	return e, cfg.Store.interruptible(ctx, func() error { return e.start(ctx, cfg.Listen) })
}

// start opens the port last, so that other nodes turn to another replica while the store opens.
func (e *Engine) start(ctx context.Context, listen string) (err error) {
	if e.Replica == nil {
		e.onDemand.start = func() error { return e.serve(e.open) }
	} else if err := e.serve(ctx); err != nil {
		return err
	}
	if listen != "" {
		err = e.listen(listen)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		e.shutDown()
	}
	return err
}

// SetPeers sets the other nodes. Only the nodes that hold the fleet's store may have an Inbox.
func (e *Engine) SetPeers(peers []keeperapi.Peer) {
	if old, _ := e.Peers(); old != nil && slices.Equal(old, peers) {
		return
	}
	e.peers.Set(&peers)
	if e.Replica.IsClustered() {
		e.Replica.follow(peers)
	}
}

// Close ends all connections that the engine has given out, and the server. When ctx is done, that continues in the background.
func (e *Engine) Close(ctx context.Context) error {
	var store *Store
	if e.Replica != nil {
		store = e.Replica.store
	}
	if err := store.await(ctx, func() error { e.shutDown(); return nil }); err != nil {
		return fmt.Errorf("the embedded NATS server is still writing to disk: %w", err)
	}
	return nil
}

func (e *Engine) shutDown() {
	e.close(func() {
		e.end()
		e.tasks.Wait()
	})
	e.port.close()
	e.onDemand.await()
	s := e.server.Load()
	if s == nil {
		return
	}
	if e.Integrity != nil {
		e.Integrity.saveCheckpoint()
		defer e.Integrity.recordStop()
	}
	s.Shutdown()
	s.WaitForShutdown()
}
