// Package shards joins the replica sets of the message store into one store. A name prefix decides the
// shard of a user or group, and each shard has a manager of its own. With one shard, every call goes
// straight to that manager.
//
// Nodes in other shards see a shard's store nodes as plain gateways
// (Peer.SeenFrom). The code for a single store can therefore run unchanged for each shard.
//
// A move takes two revisions of the placement. In the first revision, each node blocks new writes for the prefix,
// waits for its in-flight writes, and confirms the revision. One node then restores a filtered backup of main into
// the target shard (maintain/shards.go). The second revision activates the new placement, and each event loop
// switches the affected connections to the new shard (position/stored_shard.go).
//
// If a name is pinned to a region, its hash includes that region, and maps to one of that region's partitions
// (partition/regions.go). After the first revision, gateways subscribe to both the old and the pinned hash. After the
// second revision, entry nodes use the pinned hash.
package shards

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/feed"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/manager"
)

// Store is a node's access to all shards. Its methods may be called from any goroutine.
type Store struct {
	c       manager.Config
	spare   func() bool
	now     atomic.Pointer[Layout]
	writing sync.RWMutex // held for reading from the choice of a shard until its queue has the write
	follows followsUnderWay

	mu     sync.Mutex // orders Place and the opening and closing of an engine
	engine *engine.Engine
	ends   []func(context.Context)
}

// New returns a store with the main shard. c is the pattern for the manager of each shard. spare says that a node with
// --inbox is a gateway of its own shard until it gets a replica.
func New(c manager.Config, spare func() bool) *Store {
	s := &Store{c: c, spare: spare}
	s.now.Store(newLayout(nil, []*shard{s.newShard("", 0)}))
	return s
}

func (s *Store) newShard(name string, number store.Shard) *shard {
	c := s.c
	c.Shard, c.Number = name, number
	c.Belongs = func(name string) bool { return s.Layout().ShardOf(name) == number }
	if c.Node.Inbox == 0 || c.Node.Shard != name || s.spare() { // the shard's nodes send this node only the messages for its own clients
		c.Receivers = feed.NewReceivers()
	}
	c.Hooks.Events.Arrived = func(m *store.Message) { s.arrived(number, m) }
	c.Hooks.Events.Followed = func(change store.FollowChange) {
		if c.Belongs(change.User) {
			s.c.Hooks.Events.Followed(change)
		}
	}
	if number > 0 {
		c.Log, c.Hooks.WhileOpen = c.Log.With("shard", name), func(ctx context.Context) { <-ctx.Done() }
	}
	return &shard{Manager: manager.New(c), name: name, receivers: c.Receivers}
}

// Use keeps all shards open on an engine until the returned function is called.
func (s *Store) Use(e *engine.Engine) (end func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.engine = e
	for _, one := range s.Layout().shards {
		s.ends = append(s.ends, one.Use(e))
	}
	return func(ctx context.Context) {
		s.mu.Lock()
		ends := s.ends
		s.engine, s.ends = nil, nil
		s.mu.Unlock()
		var all sync.WaitGroup
		for _, end := range ends {
			all.Go(func() { end(ctx) })
		}
		all.Wait()
	}
}

// Layout returns the current layout.
func (s *Store) Layout() *Layout { return s.now.Load() }

// Main returns the manager of the main shard, which also holds the jobs.
func (s *Store) Main() *manager.Manager { return s.Layout().Manager(0) }

// Own returns the manager of the shard of this node's replica, or nil while that shard is not added.
// On a gateway it is the main shard.
func (s *Store) Own() *manager.Manager {
	l := s.Layout()
	if own, known := l.Find(s.c.Node.Shard); known {
		return l.Manager(own)
	}
	return nil
}

// OwnPosition implements membership.Messages.
func (s *Store) OwnPosition() uint64 {
	if own := s.Own(); own != nil {
		return own.Last()
	}
	return 0
}

// AwaitComplete implements membership.Messages.
func (s *Store) AwaitComplete(ctx context.Context, replica *engine.Replica) error {
	if own := s.Own(); own != nil {
		return own.AwaitComplete(ctx, replica)
	}
	return store.ErrUnavailable
}

// Names returns the names of the shards, with "" for the main shard. It returns none for a fleet without
// a store, and for a nil Store.
func (s *Store) Names() []string {
	if s == nil || !s.Keeps() && !s.c.Record.ExpectsStore() {
		return nil
	}
	return append([]string{""}, s.Layout().placement.Shards...)
}

// Await is manager.Manager.Await for the shard with a name; nil if there is no such shard.
func (s *Store) Await(ctx context.Context, name string) *inbox.Inbox {
	l := s.Layout()
	if number, known := l.Find(name); known {
		return l.Manager(number).Await(ctx)
	}
	return nil
}

// Place applies a placement that extends the previous one. It does not wait for the store.
func (s *Store) Place(p *keeperapi.Placement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Clone(s.Layout().shards)
	had := len(all)
	for i, name := range p.OrEmpty().Shards {
		if i+1 >= had && i+1 < store.ShardCount {
			all = append(all, s.newShard(name, store.Shard(i+1)))
		}
	}
	s.writing.Lock()
	s.now.Store(newLayout(p, all))
	s.writing.Unlock()
	for _, added := range all[had:] {
		if s.engine != nil {
			s.ends = append(s.ends, added.Use(s.engine))
		}
	}
}

// Settle returns when this node has no change under way to the prefix that is being moved, or ctx is done.
func (s *Store) Settle(ctx context.Context) {
	if s.Layout().moving != "" {
		s.follows.await(ctx)
		s.Main().Flush(ctx)
	}
}

// arrived passes on a message, unless its name has left the shard.
func (s *Store) arrived(from store.Shard, m *store.Message) {
	l := s.Layout()
	switch r := rule(l, m.To); {
	case r.to == from:
		s.c.Hooks.Events.Arrived(m)
	case from == 0 && m.Seq > r.copied && l.shards[0].IsStoreNode():
		// A node has started with an outdated placement while no keeper answered. Each replica passes the message
		// on, and the ID keeps one copy.
		w := store.Write{Group: m.Group, To: m.To, ID: fmt.Appendf(nil, "\x00%d", m.Seq), Until: m.Until, Stamp: m.Stamp, Data: m.Data}
		s.c.Log.Warn("a node is still storing messages in the main shard although their prefix has moved to another shard; check that all nodes can reach the keepers",
			"prefix", r.prefix, "position", m.Seq, "passed_on", l.shards[r.to].Write(&w))
	}
}

// Release is manager.Manager.Release.
func (s *Store) Release(ctx context.Context) {
	if own := s.Own(); own != nil {
		own.Release(ctx)
	}
}

// Preflight is manager.Manager.Preflight for all shards at once.
func (s *Store) Preflight(values map[string]string) error {
	shards := s.Layout().shards
	errs := make([]error, len(shards))
	var all sync.WaitGroup
	for i, one := range shards {
		all.Go(func() { errs[i] = one.Preflight(values) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// storeRecord is a KindInbox record. A position identifies its shard.
//
//handover:record
type storeRecord struct {
	main  uint64      `handover:"1"`          // the position up to which the first shard was delivered
	added []uint64    `handover:"2,repeated"` // the same for the other shards
	acks  []ackRecord `handover:"inline"`
}

// ackRecord is a pending acknowledgement.
//
//handover:record
type ackRecord struct {
	user     string `handover:"3"`
	position uint64 `handover:"4"`
}

// HandOver sends a successor the positions up to which messages were delivered, and the pending acknowledgements.
func (s *Store) HandOver(l *handover.Link) error {
	saved := storeRecord{main: s.Last()}
	for _, added := range s.Layout().shards[1:] {
		saved.added = append(saved.added, added.Last())
	}
	return errors.Join(l.Put(handover.KindInbox, handover.Encode(&saved)), s.handOverAcks(l))
}

var errShardAdded = errors.New("a store shard was added during the upgrade: upgrade again")

// TakeOver reads a record of HandOver.
func (s *Store) TakeOver(record []byte) error {
	var saved storeRecord
	if err := saved.Decode(record); err != nil {
		return err
	}
	l := s.Layout()
	for _, last := range append([]uint64{saved.main}, saved.added...) {
		of := store.ShardOf(last)
		if int(of) >= l.Len() {
			return errShardAdded
		}
		if last != 0 {
			l.shards[of].ContinueAfter(last)
		}
	}
	for _, ack := range saved.acks {
		of := store.ShardOf(ack.position)
		if int(of) >= l.Len() {
			return errShardAdded
		}
		if ack.position != 0 {
			l.shards[of].InheritAck(ack.user, ack.position)
		}
	}
	return nil
}
