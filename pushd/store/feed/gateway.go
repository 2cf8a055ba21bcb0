package feed

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Gateway is the feed of a node without a replica. It keeps a session with a store node, the forwarder. Without a
// live session, the node reads the whole shard: at the start, after a fault, and while no store node can forward.
// Its methods may be called from any goroutine.
type Gateway struct {
	node
	receivers *Receivers
	cache     *followCache
	current   atomic.Pointer[session] // nil before the first session

	nextForwarder int // starts at random, which spreads the gateways over the store nodes

	// Owned by the caller of CheckProgress.
	polledEnd   uint64 // the leader's newest message at the previous poll
	stuckBefore uint64 // polledEnd when a session was last stuck; that message may have been deleted
}

// NewGateway returns a Gateway for the users and groups in receivers. It does nothing before Start.
func NewGateway(client *streams.Client, log *msglog.Log, cursors *acks.Table, config Config, receivers *Receivers) *Gateway {
	g := &Gateway{receivers: receivers, nextForwarder: rand.IntN(1 << 16)}
	g.node = node{client: client, log: log, cursors: cursors, config: config, role: g, table: newTable()}
	g.records = newRecordReader(client, log.Last, g.table, g)
	g.cache = newFollowCache(client, receivers, g.table, g.records.loaded.Load, g.report)
	return g
}

// Start adds the feed's goroutines to tasks. They end with ctx.
func (g *Gateway) Start(ctx context.Context, tasks *sync.WaitGroup) error {
	if err := g.serveSpread(ctx, tasks); err != nil {
		return err
	}
	g.cache.start(ctx, tasks)
	tasks.Go(func() { everySecond(ctx, g.tick) })
	tasks.Go(func() { g.runSessions(ctx, tasks) })
	tasks.Go(func() { g.records.run(ctx, g.log.Ready) })
	return nil
}

func (g *Gateway) tick() {
	g.cache.tick()
	if s := g.current.Load(); s != nil {
		s.Tick()
	}
}

func (g *Gateway) idOf(user string) forward.ID { return g.receivers.names.ID(false, []byte(user)) }

// Follows implements store.Reader.
func (g *Gateway) Follows(user string) []string { return g.table.of(uint64(g.idOf(user))) }

// FollowsKnown implements store.Reader.
func (g *Gateway) FollowsKnown(user string) bool {
	return g.records.loaded.Load() && !g.cache.awaits(user)
}

// Spread is like StoreNode.Spread.
func (g *Gateway) Spread(ctx context.Context, user string) bool {
	return g.spread(ctx, user, g.config.Node)
}

// ForgetFollows does nothing, because a gateway drops a user's follows when their connections are gone.
func (g *Gateway) ForgetFollows(string) {}

// Forwarder returns the node that forwards messages to this gateway, or "" while it reads the whole shard.
func (g *Gateway) Forwarder() string {
	if live, _ := g.records.suspended.Get(); live {
		return g.current.Load().forwarder
	}
	return ""
}

// WhenSubscribed calls read once the forwarder has confirmed the names of a request. A response is complete only up
// to the node's position, so all later messages must reach the node. It is false if read has refused at once.
func (g *Gateway) WhenSubscribed(a store.Ask, read func(store.Ask) bool) bool {
	waits := !a.Look && g.receivers.names.Await(g.receivers.ids([]string{a.To}, a.All), func() {
		if !read(a) {
			a.Got(&store.Batch{Err: store.ErrUnavailable})
		}
	})
	return waits || read(a)
}

// Forward implements msglog.Feed. A gateway forwards nothing.
func (g *Gateway) Forward(*store.Message) {}

// CheckProgress implements msglog.Feed. It ends a session that has not reached the end of the previous poll.
func (g *Gateway) CheckProgress(end uint64) {
	target := g.polledEnd
	g.polledEnd = end
	if g.Forwarder() == "" || target <= g.log.Last() || target == g.stuckBefore || g.log.Delivering() {
		return
	}
	g.stuckBefore = target
	g.endSession(errForwarderStuck)
}

// Reposition implements msglog.Feed.
func (g *Gateway) Reposition(move func()) {
	g.endSession(streams.ErrRewound)
	move()
}

func (g *Gateway) endSession(reason error) {
	if s := g.current.Load(); s != nil {
		_ = s.End(reason)
	}
}

func (g *Gateway) hasApplied(user string, seq uint64) bool {
	applied, _ := g.table.progress()
	return !g.receivers.names.Has(g.idOf(user)) || applied >= seq && !g.cache.awaits(user)
}

func (g *Gateway) gatewaysOf(string) spreadResponse         { return spreadResponse{} }
func (g *Gateway) needsHistory() bool                       { return g.cache.scan }
func (g *Gateway) inOrder(step func())                      { g.cache.push(step) }
func (g *Gateway) recordsLoaded()                           { g.cache.wake() }
func (g *Gateway) applyRecord(r forward.Record, seq uint64) { g.cache.take(r, seq) }

func (g *Gateway) restartRecords(rewind func()) {
	g.Reposition(rewind)
	g.inOrder(func() {
		g.records.loaded.Store(false) // an earlier step may have set it
		g.cache.forgetVersions()
		g.table.clear()
	})
}
