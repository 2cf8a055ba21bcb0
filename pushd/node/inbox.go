package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// inboxRoom is where loops and publishers find the inbox, which comes and goes with the
// engine.
type inboxRoom struct {
	n        *Node
	since    time.Time // no client came before
	now      atomic.Pointer[inbox.Inbox]
	last     atomic.Uint64 // newest message that was brought to its user before now
	hadPeers atomic.Bool   // another node may have read the store since this process began
	known    atomic.Bool   // there is one in the fleet
	refused  atomic.Uint64 // writes while the external NATS could not be the store
}

// joinInbox is called before loops are made. A node that is alone and keeps no messages
// has no use for an inbox.
func (n *Node) joinInbox() {
	if n.engine.peers == nil && n.cfg.Fleet.Inbox == 0 {
		return
	}
	n.inbox = &inboxRoom{n: n, since: time.Now()}
	n.inbox.known.Store(n.cfg.Fleet.Inbox > 0)
	if n.cfg.Fleet.Inbox == 0 { // a gateway: the store nodes send it only the messages for its own clients
		n.shared.Receivers = inbox.NewReceivers()
	}
	n.engine.users = append(n.engine.users, n.inbox.use)
	n.shared.Inbox, n.publish.Inbox = n.inbox, n.inbox
	n.api.Jobs = jobs.New(jobs.Config{Node: n.cfg.NodeName, Store: n.inbox, Knobs: n.knobs.jobs, Send: n.api.Send, SliceMax: n.knobs.publish.UsersMax.Get})
	if n.bearers != nil {
		n.api.Jobs.TokenValid = n.bearers.Valid
	}
}

// use opens the inbox where the engine says, as long as that is open.
func (r *inboxRoom) use(e *engine.Engine) (end func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go r.awaitPeer(ctx) // ends with ctx
	go func() {         // ended by end
		defer close(done)
		for ctx.Err() == nil {
			_, changed := e.Peers()
			same, moved := context.WithCancel(ctx)
			b, err := r.open(same, e, moved)
			if err != nil && !errors.Is(err, engine.ErrNoStore) {
				r.n.log.Error("the message store is unavailable; retrying", "err", err)
			}
			if b == nil {
				moved()
				select {
				case <-ctx.Done():
				case <-changed:
				}
				continue
			}
			go func() { defer moved(); watchStore(same, e, b) }()
			r.n.api.Jobs.Run(same)
			r.last.Store(b.Last())
			r.now.Store(nil)
			b.Close()
			b.Conn.Close()
			r.last.Store(b.Last())
		}
	}()
	return func(context.Context) { cancel(); <-done }
}

// watchStore keeps the list of store nodes current. It returns when the store is being migrated to
// more replicas, or ctx is done.
func watchStore(ctx context.Context, e *engine.Engine, b *inbox.Inbox) {
	for {
		_, changed := e.Peers()
		if e.Held() || e.Copies() > b.Replicas {
			return
		}
		e.UpdateStore(b.Conn)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (r *inboxRoom) open(ctx context.Context, e *engine.Engine, evicted func()) (*inbox.Inbox, error) {
	conn, err := e.Store()
	if err != nil {
		return nil, err
	}
	fleet, err := r.n.admitStore(ctx, conn, r.announce)
	if err != nil {
		conn.Close()
		return nil, err
	}
	copies := e.Copies()
	b, err := inbox.New(inbox.Config{Conn: conn, Replicas: copies, Knobs: r.n.knobs.inbox, Log: r.n.log,
		Authority: r.n.retentionAuthority, Fleet: fleet, Evicted: evicted,
		Outgrown: func() bool { return copies == 1 && e.Together(conn) },
		Counts:   func() bool { return r.firstStore(e) },
		Events:   store.Events{Settled: r.n.publish.Stored, Arrived: r.n.publish.Arrived, Followed: r.followed},
		Wrote:    r.n.recordStored, Parked: r.n.recordParked,
		From: r.last.Load(), Since: r.since, Rewound: r.rewound, Restored: r.restored,
		Node: r.n.cfg.NodeName, Peers: r.peers(e), Receivers: r.n.shared.Receivers, Joined: r.n.publish.Joined})
	if err == nil {
		err = b.Start()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	r.now.Store(b)
	r.announce()
	return b, nil
}

// announce tells the loops that the fleet has a store.
func (r *inboxRoom) announce() {
	if !r.known.Swap(true) {
		for _, w := range r.n.workers.All {
			w.Call(w.Table.MailCame)
		}
	}
}

// firstStore tells whether this node is the first by name of those with --inbox.
func (r *inboxRoom) firstStore(e *engine.Engine) bool {
	others, _ := e.Peers()
	return r.n.hasStore() && !slices.ContainsFunc(others, func(p keeperapi.Peer) bool { return p.Inbox > 0 && p.ID < r.n.cfg.NodeName })
}

// Keeps tells whether there is an inbox in the fleet, though it may be away.
func (r *inboxRoom) Keeps() bool { return r.known.Load() }

// Patience is how long a message may be on its way there.
func (r *inboxRoom) Patience() time.Duration { return r.n.knobs.inbox.Timeout.Get() }

// Write is inbox.Inbox.Write; false while there is none. It fails at once if the external NATS cannot be the store.
func (r *inboxRoom) Write(w *store.Write) bool {
	b := r.now.Load()
	if b == nil && r.n.engine.refusal.Load() != nil {
		r.refused.Add(1)
		r.n.recordStored(w.Data, store.Outcome{Err: store.ErrUnavailable})
		r.n.publish.Stored(w.Ticket, store.Outcome{Err: store.ErrUnavailable})
		return true
	}
	return b != nil && b.Write(w)
}

// Read is inbox.Inbox.Read; false while there is none.
func (r *inboxRoom) Read(a store.Ask) bool {
	b := r.now.Load()
	return b != nil && b.Read(a)
}

// await gives an inbox that is just opening, after a start or an upgrade, as long as a message
// would; nil if there is none then.
func (r *inboxRoom) await(ctx context.Context) *inbox.Inbox {
	for end := time.Now().Add(r.Patience()); ; time.Sleep(10 * time.Millisecond) {
		if b := r.now.Load(); b != nil && b.Ready() || ctx.Err() != nil || time.Now().After(end) {
			return b
		}
	}
}

// Look is inbox.Inbox.Look.
func (r *inboxRoom) Look(ctx context.Context, a store.Ask) (*store.Batch, error) {
	b := r.await(ctx)
	if b == nil {
		return nil, store.ErrUnavailable
	}
	return b.Look(ctx, a)
}

// Ack is inbox.Inbox.Ack. While there is none nothing is noted: it is sent again.
func (r *inboxRoom) Ack(user string, seq uint64) {
	if b := r.now.Load(); b != nil {
		b.Ack(user, seq)
		if !store.IsGroupsOf(user) {
			r.n.events.Acked(user, seq)
		}
	}
}

// Last is inbox.Inbox.Last, or what it was when there was one.
func (r *inboxRoom) Last() uint64 {
	if b := r.now.Load(); b != nil {
		return b.Last()
	}
	return r.last.Load()
}

// Follows is inbox.Inbox.Follows; nobody while there is none.
func (r *inboxRoom) Follows(user string) []string {
	if b := r.now.Load(); b != nil {
		return b.Follows(user)
	}
	return nil
}

// Follow is inbox.Inbox.Follow.
func (r *inboxRoom) Follow(ctx context.Context, user, group string, in bool) ([]string, error) {
	if b := r.await(ctx); b != nil {
		return b.Follow(ctx, user, group, in)
	}
	return nil, store.ErrUnavailable
}

// Survey is inbox.Inbox.Survey.
func (r *inboxRoom) Survey(ctx context.Context, n int) (*pushdapi.Inboxes, error) {
	if b := r.await(ctx); b != nil {
		return b.Survey(ctx, n)
	}
	return nil, store.ErrUnavailable
}

// Get is inbox.Inbox.Get.
func (r *inboxRoom) Get(ctx context.Context, key string) ([]byte, uint64, error) {
	if b := r.await(ctx); b != nil {
		return b.Get(ctx, key)
	}
	return nil, 0, store.ErrUnavailable
}

// Put is inbox.Inbox.Put.
func (r *inboxRoom) Put(ctx context.Context, key string, value []byte, revision uint64) (bool, error) {
	if b := r.await(ctx); b != nil {
		return b.Put(ctx, key, value, revision)
	}
	return false, store.ErrUnavailable
}

// Drop is inbox.Inbox.Drop.
func (r *inboxRoom) Drop(ctx context.Context, word string) {
	if b := r.now.Load(); b != nil {
		b.Drop(ctx, word)
	}
}

// followed moves the connections of a user.
func (r *inboxRoom) followed(change store.FollowChange) {
	for _, h := range r.n.shared.Router.Sessions(change.User) {
		w := r.n.workers.All[h.Loop()]
		w.Call(func() { w.Table.Follow(h, change) })
	}
}

// figures are nil while nobody in the fleet keeps stored messages.
func (r *inboxRoom) figures() *pushdapi.Inbox {
	if r == nil || !r.Keeps() {
		return nil
	}
	var f pushdapi.Inbox
	if b := r.now.Load(); b != nil {
		f = b.Figures()
	}
	f.Refused += r.refused.Load()
	all := []keeperapi.Peer{{ID: r.n.cfg.NodeName, Inbox: r.n.cfg.Fleet.Inbox}}
	if peers := r.n.engine.peers; peers != nil {
		others, _ := peers.Others()
		all[0], _ = peers.Known()
		all = append(all, others.List...)
	}
	for _, p := range all {
		if p.Inbox > 0 {
			f.Stores = append(f.Stores, pushdapi.Store{Node: p.ID, Copies: p.Inbox, Brings: p.Brings})
		}
	}
	return &f
}

// HandOver tells a successor up to where messages were brought to their users.
func (r *inboxRoom) HandOver(l *handover.Link) error {
	var e handover.Enc
	e.Uint(1, r.Last())
	return l.Put(handover.KindInbox, e)
}

func (r *inboxRoom) TakeOver(record []byte) error {
	f := handover.Read(record)
	for f.Next() {
		if f.Num == 1 {
			r.last.Store(f.Uint)
		} else {
			f.Skip()
		}
	}
	return f.Err
}
