package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
)

// Transport connects a node to the other nodes and to the store. Its methods may be called from any goroutine.
type Transport struct {
	node, url, shard string          // see Config
	open             context.Context // is done when the engine begins to close
	login            Login
	log              *slog.Logger
	ownCopies        int                           // of the store that this node provides: 1, 3, or 0 without one
	server           atomic.Pointer[server.Server] // nil with a URL; see onDemand
	onDemand         onDemand
	port             port
	keys             *identity  // nil without a secret
	probe            *nats.Conn // to the external NATS; see External

	peers       signal.Signal[*[]keeperapi.Peer]
	held        atomic.Bool           // see HoldStore
	bringing    atomic.Bool           // this node is migrating its single store to three replicas
	unreachable atomic.Pointer[error] // why a connection last failed
	tag         atomic.Uint32         // see Tag

	forgetting sync.Mutex // held by forgetClosed
	mu         sync.Mutex
	conns      []outbound // closed with the engine
	closed     bool
}

// SetFleet derives the Tag from the fleet's secret.
func (t *Transport) SetFleet(secret string) {
	sum := sha256.Sum256([]byte("pushfleet tag " + secret))
	t.tag.Store(max(1, uint32(binary.LittleEndian.Uint16(sum[:]))))
}

// Tag tells this fleet's traffic from that of other fleets on the same external NATS, whose nodes
// may have the same names. It prevents accidents, not attacks. It is 0 until SetFleet is called.
func (t *Transport) Tag() uint16 { return uint16(t.tag.Load()) }

// Peers are the other nodes, and a channel that is closed when they change.
func (t *Transport) Peers() ([]keeperapi.Peer, <-chan struct{}) {
	peers, changed := t.peers.Get()
	if peers == nil {
		return nil, changed
	}
	return *peers, changed
}

// Local returns a new connection to this node's NATS server, or to the external one.
func (t *Transport) Local() (*nats.Conn, error) {
	if _, err := t.startedServer(); err != nil {
		return nil, err
	}
	return t.local()
}

func (t *Transport) local() (*nats.Conn, error) {
	if t.url != "" {
		return t.connect(t.url)
	}
	return t.connect("", nats.InProcessServer(t.server.Load()), nats.PingInterval(idlePingEvery))
}

// Dial returns a new connection to a peer's NATS server, without waiting for the peer. The connection reconnects
// forever, and its handlers report each change. A publish fails while it is disconnected.
func (t *Transport) Dial(p keeperapi.Peer, options ...nats.Option) (*nats.Conn, error) {
	options = append(options, nats.PingInterval(idlePingEvery))
	if t.url == "" {
		options = append(options, nats.SyncQueueLen(replyQueue))
	}
	return t.dial("nats://"+p.Address, options...)
}

// replyQueue is the capacity of a subscription for a peer's reply, which an embedded server passes as one message.
// The library's default allocates 512 KiB for each question.
const replyQueue = 64

var errNoSecret = errors.New("cannot connect to other nodes: the fleet secret is not set")

func (t *Transport) dial(url string, more ...nats.Option) (*nats.Conn, error) {
	if t.url != "" {
		return t.connect(t.url, more...)
	}
	if t.keys == nil {
		return nil, errNoSecret
	}
	return t.connect(url, append(more, t.keys.client()...)...)
}

// Store returns a new connection to a server with JetStream, or ErrNoStore.
func (t *Transport) Store() (*nats.Conn, error) {
	if t.Copies() == 0 || t.Held() {
		return nil, ErrNoStore
	}
	if t.url != "" || t.ownCopies > 0 {
		return t.Local()
	}
	peers, _ := t.Peers()
	at := storeURLs(peers)
	if len(at) == 0 {
		return nil, ErrNoStore
	}
	return t.dial(strings.Join(at, ","))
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
func (t *Transport) UpdateStore(c *nats.Conn) bool {
	peers, _ := t.Peers()
	return t.url != "" || t.ownCopies > 0 || followStore(c, peers)
}

// followStore also moves a connection away from a former store node that now runs without a store, because that node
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

// Copies returns how many nodes keep each stored message: 1, 3, or 0 in a fleet without a store.
func (t *Transport) Copies() int {
	peers, _ := t.Peers()
	return cmp.Or(t.ownCopies, mostCopies(peers))
}

func mostCopies(peers []keeperapi.Peer) (most int) {
	for _, p := range peers {
		most = max(most, p.Inbox)
	}
	return most
}

// Together reports whether a connection leads to one of three replicas, regardless of the keepers' list.
func (t *Transport) Together(c *nats.Conn) bool {
	return t.url == "" && c.ConnectedClusterName() != ""
}

// HoldStore keeps the store unused, for example while another node migrates its messages to three replicas.
func (t *Transport) HoldStore(held bool) {
	if t.held.Swap(held) != held {
		t.wake()
	}
}

// Held reports whether the store must not be used yet, because of HoldStore or a migration on this node.
func (t *Transport) Held() bool { return t.held.Load() || t.bringing.Load() }

// wake closes the channel of Peers, so that its readers check the store again.
func (t *Transport) wake() {
	peers, _ := t.Peers()
	t.peers.Set(&peers)
}

// subscribe is Subscribe until the engine closes.
func (t *Transport) subscribe(subject string, handle nats.MsgHandler) error {
	_, err := t.Subscribe(subject, func(_ *nats.Conn, m *nats.Msg) { handle(m) })
	return err
}

// close refuses new connections, calls endTasks, and then closes the existing connections.
func (t *Transport) close(endTasks func()) {
	t.mu.Lock()
	conns := t.conns
	t.conns = nil
	t.closed = true
	t.mu.Unlock()
	endTasks()
	t.peers.End()
	for _, c := range conns {
		c.Close()
	}
}
