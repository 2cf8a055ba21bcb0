// Package manager runs the life cycle of one shard of a node's message store: it opens the store when the NATS engine is open,
// reopens it when the store nodes change, decides who may change its retention, and reports its metrics and problems.
package manager

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/feed"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config has the dependencies of a Manager.
type Config struct {
	Node         Node
	Directory    Directory
	Record       Record
	Fleet        Fleet
	Peers        Peers  // nil on a node that stands alone
	Shard        string // "" for the main shard
	Number       store.Shard
	Belongs      func(user string) bool // see inbox.Config
	Receivers    *feed.Receivers        // set only on a node that starts without a replica of the shard
	Knobs        streams.Knobs
	Registry     *knob.Registry
	MessageBytes *knob.Int            // message.bytes_max
	Uptime       func() time.Duration // of this process
	Hooks        Hooks
	Log          *slog.Logger
}

// Hooks are the calls from a Manager to its node. All must be set; those without a comment are described at
// inbox.Config.
type Hooks struct {
	Events    store.Events
	Deletions deletion.Record
	Withholds func(*store.Message) bool // see inbox.Config
	Wrote     func(data []byte, r store.WriteResult)
	Evicted   func(user string)
	Parked    func(user string, m *store.Message)
	Joined    func(user string)
	Rewound   func(to uint64)
	Restored  func()                        // inbox.Config.Refetch
	Acked     func(user string, seq uint64) // the store has a user's acknowledgement of their own messages
	WantsAcks func(user string) bool        // see acks.Reports
	Found     func()                        // the node has learned that the fleet has a store
	Unacked   reminder.Notify
	Webhooks  func() bool           // the node has a back end for events
	WhileOpen func(context.Context) // runs while a store is open, and returns when the context is done
}

// Manager implements store.Store with whichever inbox is open. Its methods may be called from any goroutine.
type Manager struct {
	c           Config
	since       time.Time // no client connected earlier
	now         atomic.Pointer[inbox.Inbox]
	last        atomic.Uint64            // the newest message that an earlier inbox has delivered
	lastKeys    atomic.Pointer[[]string] // the TicketKeys of an earlier inbox
	hadPeers    atomic.Bool              // another node may have read the store since this process began
	known       atomic.Bool              // the fleet has a store
	refused     atomic.Uint64            // writes while the external NATS could not be the store
	refusal     atomic.Pointer[error]    // why the external NATS cannot be the store; or nil
	closedAt    atomic.Int64             // Uptime when a store was last closed, to be opened again
	slowFigures slowRead[Figures]        // belongs to the goroutine that takes a sample
	inherited   inheritedAcks
	losses      msglog.Losses
}

// New returns a Manager. Call Use with each engine that the node opens.
func New(c Config) *Manager {
	r := &Manager{c: c, since: time.Now()}
	r.known.Store(c.Node.Inbox > 0 || c.Number > 0)
	return r
}

// Use keeps the store open on an engine until the returned function is called.
func (r *Manager) Use(parts *engine.Engine) (end func(context.Context)) {
	e := parts.Shard(r.c.Shard)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go r.awaitPeer(ctx) // ends with ctx
	go func() {         // ended by end
		defer close(done)
		for ctx.Err() == nil {
			_, changed := e.Peers()
			generation, storeNode := r.generation(), r.IsStoreNode()
			same, moved := context.WithCancel(ctx)
			b, err := r.open(same, e, storeNode, readCopyIn(parts.Replica, storeNode), moved)
			if err != nil && !errors.Is(err, engine.ErrNoStore) {
				r.c.Log.Error("the message store is unavailable; retrying", "err", err)
			}
			if b == nil {
				moved()
				select {
				case <-ctx.Done():
				case <-changed:
				}
				continue
			}
			go func() { defer moved(); r.watchStore(same, e, b, generation, storeNode) }()
			var reminders sync.WaitGroup
			reminders.Go(func() { reminder.Run(same, b.Reminders, r.c.Hooks.Webhooks, r.c.Hooks.Unacked, r.c.Log) })
			r.c.Hooks.WhileOpen(same)
			reminders.Wait()
			r.last.Store(b.Last())
			r.lastKeys.Store(new(r.TicketKeys()))
			r.closedAt.Store(int64(r.c.Uptime()))
			r.now.Store(nil)
			b.Close()
			b.Client.Conn.Close()
			r.last.Store(b.Last())
		}
	}()
	return func(context.Context) { cancel(); <-done }
}

// generation returns the store's generation. A store that is not recorded yet is the first.
func (r *Manager) generation() uint64 { return max(1, r.c.Record.Store(r.c.Shard).Generation) }

// watchStore keeps the list of store nodes current. It returns when the store changes its number
// of replicas or its generation, a spare gets or loses its replica, or ctx is done.
func (r *Manager) watchStore(ctx context.Context, e engine.Shard, b *inbox.Inbox, generation uint64, storeNode bool) {
	for {
		_, changed := e.Peers()
		var recorded <-chan struct{}
		if peers := r.c.Peers; peers != nil {
			_, recorded = peers.Others()
		}
		if e.Held() || e.Copies() > 0 && e.Copies() != b.Client.Replicas || r.generation() != generation ||
			r.IsStoreNode() != storeNode || !e.UpdateStore(b.Client.Conn) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-recorded:
		}
	}
}

// readCopyIn describes the read copy in this node's replica. Only a store node of the shard has one.
func readCopyIn(replica *engine.Replica, storeNode bool) (c readcopy.Config) {
	if storeNode {
		c.Dir = replica.Path("read-copy")
		c.Erased, _ = replica.Wiped()
	}
	return c
}

func (r *Manager) open(ctx context.Context, e engine.Shard, storeNode bool, readCopy readcopy.Config, evicted func()) (*inbox.Inbox, error) {
	conn, err := e.Store()
	if err != nil {
		return nil, err
	}
	fleet, err := r.admitStore(ctx, conn, r.announce)
	if err != nil {
		conn.Close()
		return nil, err
	}
	copies := e.Copies()
	hooks := &r.c.Hooks
	b, err := r.newInbox(storeNode, inbox.Config{
		Streams: streams.Config{Conn: conn, Replicas: copies, External: r.c.Node.External, Shard: r.c.Number, Knobs: r.c.Knobs, Log: r.c.Log},
		Provision: provision.Config{Authority: r.retentionAuthority, Fleet: fleet, Evicted: evicted,
			Outgrown:   func() bool { return copies == 1 && e.Together(conn) },
			Generation: r.generation},
		Copy: readCopy, Events: hooks.Events, Deletions: hooks.Deletions, Withholds: hooks.Withholds, Node: r.c.Node.Name, Peers: r.peers(e), Reaches: r.c.Fleet.Reaches, Joined: hooks.Joined,
		From: r.last.Load(), Since: r.since, Losses: &r.losses, Rewound: hooks.Rewound, Refetch: hooks.Restored, Wrote: hooks.Wrote,
		Acked: r.reportAck, WantsAcks: hooks.WantsAcks, Parked: hooks.Parked, Evicted: hooks.Evicted, Belongs: r.c.Belongs, CountsExpired: func() bool { return r.firstStore(e) },
	})
	if err == nil {
		err = b.Start()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	r.activate(b)
	r.announce()
	return b, nil
}

func (r *Manager) newInbox(storeNode bool, c inbox.Config) (*inbox.Inbox, error) {
	if storeNode {
		return inbox.NewStoreNode(c)
	}
	return inbox.NewGateway(c, r.c.Receivers)
}

// IsStoreNode reports whether the node reads all messages of the shard. A spare does once it has a replica.
func (r *Manager) IsStoreNode() bool { return r.c.Receivers == nil || r.hasReplica() }

// announce reports once that the fleet has a store.
func (r *Manager) announce() {
	if !r.known.Swap(true) {
		r.c.Hooks.Found()
	}
}

// firstStore reports whether this node is the first by name of the nodes with --inbox.
func (r *Manager) firstStore(e engine.Shard) bool {
	others, _ := e.Peers()
	return r.hasReplica() && !slices.ContainsFunc(others, func(p keeperapi.Peer) bool { return p.Inbox > 0 && p.ID < r.c.Node.Name })
}

// hasReplica reports whether this node holds the shard.
func (r *Manager) hasReplica() bool {
	return r.c.Directory.HasStore() && r.c.Node.Shard == r.c.Shard
}

// Keeps reports whether the fleet has a store, even if it is unavailable.
func (r *Manager) Keeps() bool { return r.known.Load() }

// Patience is the timeout of a write.
func (r *Manager) Patience() time.Duration { return r.c.Knobs.Timeout.Get() }

// Write is inbox.Inbox.Write; false while there is none. It fails at once if the external NATS cannot be the store.
func (r *Manager) Write(w *store.Write) bool {
	b := r.now.Load()
	if b == nil && r.refusal.Load() != nil {
		r.refused.Add(1)
		r.c.Hooks.Wrote(w.Data, store.WriteResult{Err: store.ErrUnavailable})
		r.c.Hooks.Events.Settled(w.Ticket, store.WriteResult{Err: store.ErrUnavailable})
		return true
	}
	return b != nil && b.Write(w)
}

// Read is inbox.Inbox.Read; false while there is none.
func (r *Manager) Read(a store.Ask) bool {
	b := r.now.Load()
	return b != nil && b.Read(a)
}

// Await waits for a store that is opening, for as long as a write would. It returns nil if none is open then.
func (r *Manager) Await(ctx context.Context) *inbox.Inbox {
	for end := time.Now().Add(r.Patience()); ; time.Sleep(10 * time.Millisecond) {
		if b := r.now.Load(); b != nil && b.Ready() || ctx.Err() != nil || time.Now().After(end) {
			return b
		}
	}
}

// Look is backlog.Reader.Look.
func (r *Manager) Look(ctx context.Context, a store.Ask) (*store.Batch, error) {
	b := r.Await(ctx)
	if b == nil {
		return nil, store.ErrUnavailable
	}
	return b.Backlog.Look(ctx, a)
}

// Ack is inbox.Inbox.Ack. Without an open store it does nothing, and the messages are sent again.
func (r *Manager) Ack(user string, seq uint64) {
	if b := r.now.Load(); b != nil {
		b.Ack(user, seq)
	}
}

// Admit is inbox.Inbox.Admit; false while there is none.
func (r *Manager) Admit(a store.Admission) bool {
	b := r.now.Load()
	return b != nil && b.Admit(a)
}

// TicketKeys is inbox.Inbox.TicketKeys. Clients keep logging in while the store reopens, so the last keys stay valid meanwhile.
func (r *Manager) TicketKeys() []string {
	if b := r.now.Load(); b != nil {
		if keys := b.TicketKeys(); keys != nil {
			return keys
		}
	}
	if keys := r.lastKeys.Load(); keys != nil {
		return *keys
	}
	return nil
}

// Paused is inbox.Inbox.Paused; false while there is none.
func (r *Manager) Paused() bool {
	b := r.now.Load()
	return b != nil && b.Paused()
}

// SetMember is admissions.Table.SetMember.
func (r *Manager) SetMember(ctx context.Context, user, group string, in bool) error {
	b := r.Await(ctx)
	if b == nil {
		return store.ErrUnavailable
	}
	return b.Admissions.SetMember(ctx, user, group, in)
}

// ConfirmAck is acks.Table.ConfirmAck. It fails at once without an open store.
func (r *Manager) ConfirmAck(user string, seq uint64, done func(error)) {
	b := r.now.Load()
	if b == nil {
		done(store.ErrUnavailable)
		return
	}
	b.Acks.ConfirmAck(user, seq, done)
}

// Last is inbox.Inbox.Last, or what it was when there was one.
func (r *Manager) Last() uint64 {
	if b := r.now.Load(); b != nil {
		return b.Last()
	}
	return r.last.Load()
}

// Follows is inbox.Inbox.Follows; nobody while there is none.
func (r *Manager) Follows(user string) []string {
	if b := r.now.Load(); b != nil {
		return b.Follows(user)
	}
	return nil
}

// Follow is inbox.Inbox.Follow.
func (r *Manager) Follow(ctx context.Context, user string, groups []string, in bool) ([]string, error) {
	if b := r.Await(ctx); b != nil {
		return b.Follow(ctx, user, groups, in)
	}
	return nil, store.ErrUnavailable
}

// Survey is maintenance.Operator.Survey.
func (r *Manager) Survey(ctx context.Context, from maintenance.SurveyPosition, limit int) (*maintenance.SurveyPage, error) {
	if b := r.Await(ctx); b != nil {
		return b.Maintenance.Survey(ctx, from, limit)
	}
	return nil, store.ErrUnavailable
}

// Get is streams.Client.Get.
func (r *Manager) Get(ctx context.Context, key string) ([]byte, uint64, error) {
	if b := r.Await(ctx); b != nil {
		return b.Client.Get(ctx, key)
	}
	return nil, 0, store.ErrUnavailable
}

// Put is streams.Client.Put.
func (r *Manager) Put(ctx context.Context, key string, value []byte, revision uint64) (bool, error) {
	if b := r.Await(ctx); b != nil {
		return b.Client.Put(ctx, key, value, revision)
	}
	return false, store.ErrUnavailable
}

// Drop is streams.Client.Drop.
func (r *Manager) Drop(ctx context.Context, word string) {
	if b := r.now.Load(); b != nil {
		b.Client.Drop(ctx, word)
	}
}

// figures returns nil while the fleet has no store.
func (r *Manager) figures() *pushdapi.Inbox {
	if !r.Keeps() {
		return nil
	}
	var f pushdapi.Inbox
	if b := r.now.Load(); b != nil {
		f = b.Figures()
	}
	f.Refused += r.refused.Load()
	all := []keeperapi.Peer{{ID: r.c.Node.Name, Inbox: r.c.Node.Inbox}}
	if peers := r.c.Peers; peers != nil {
		others, _ := peers.Others()
		all[0], _ = peers.Known()
		all = append(all, others.List...)
	}
	for _, p := range keeperapi.AllSeenFrom(all, r.c.Shard) {
		if p.Inbox > 0 {
			f.Stores = append(f.Stores, pushdapi.Store{Node: p.ID, Copies: p.Inbox, Brings: p.Brings})
		}
	}
	return &f
}

// AwaitComplete is maintenance.Operator.AwaitComplete.
func (r *Manager) AwaitComplete(ctx context.Context, replica *engine.Replica) error {
	if b := r.Await(ctx); b != nil {
		return b.Maintenance.AwaitComplete(ctx, replica)
	}
	return store.ErrUnavailable
}

// ContinueAfter sets the position up to which the previous process has delivered messages.
func (r *Manager) ContinueAfter(position uint64) { r.last.Store(position) }

// Flush is msglog.Writer.Flush. No write outlasts its timeout, so it waits for at most twice that.
func (r *Manager) Flush(ctx context.Context) {
	if b := r.now.Load(); b != nil {
		ctx, cancel := context.WithTimeout(ctx, 2*r.Patience())
		defer cancel()
		b.Writer.Flush(ctx)
	}
}
