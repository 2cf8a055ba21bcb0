package feed

import (
	"context"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// StoreNode is the feed of a node that reads the whole shard. It keeps the follows of all users in memory.
// A node without peers is a StoreNode to which no gateway connects. Its methods may be called from any goroutine.
type StoreNode struct {
	node
	secret    keyed.Key // for the hashes in the table
	forwarder *forward.Forwarder
}

// NewStoreNode returns a StoreNode that does nothing before Start.
func NewStoreNode(client *streams.Client, log *msglog.Log, cursors *acks.Table, config Config) *StoreNode {
	s := &StoreNode{secret: keyed.New()}
	s.node = node{client: client, log: log, cursors: cursors, config: config, role: s, table: newTable()}
	s.records = newRecordReader(client, log.Last, s.table, s)
	s.forwarder = forward.NewForwarder(source{s})
	return s
}

// Start adds the feed's goroutines to tasks. They end with ctx.
func (s *StoreNode) Start(ctx context.Context, tasks *sync.WaitGroup) error {
	if err := s.serveSpread(ctx, tasks); err != nil {
		return err
	}
	sub, err := s.client.Subscribe(nodeSubject(subjectForward, s.config.Node), func(m *nats.Msg) { s.forwarder.Request(m.Reply, m.Data) })
	if err != nil {
		return err
	}
	tasks.Go(func() {
		everySecond(ctx, s.forwarder.Tick)
		sub.Close()
		s.forwarder.Reset()
	})
	tasks.Go(func() { s.records.run(ctx, s.log.Ready) })
	return nil
}

// Follows implements store.Reader.
func (s *StoreNode) Follows(user string) []string { return s.table.of(s.secret.Sum([]byte(user))) }

// FollowsKnown implements store.Reader.
func (s *StoreNode) FollowsKnown(string) bool { return s.records.loaded.Load() }

// Spread waits until the user's other nodes have applied the user's follows. If it is false, the caller must ask every node.
func (s *StoreNode) Spread(ctx context.Context, user string) bool { return s.spread(ctx, user) }

// ForgetFollows removes an erased user from memory.
func (s *StoreNode) ForgetFollows(user string) {
	s.records.delivering.Lock()
	defer s.records.delivering.Unlock()
	s.table.set(s.secret.Sum([]byte(user)), nil)
}

// Forwarder returns "", because a store node always reads the store itself.
func (s *StoreNode) Forwarder() string { return "" }

// WhenSubscribed calls read at once, because a store node gets the messages for all names.
func (s *StoreNode) WhenSubscribed(a store.Ask, read func(store.Ask) bool) bool { return read(a) }

// Forward implements msglog.Feed.
func (s *StoreNode) Forward(m *store.Message) {
	s.forwarder.Message(m.Seq, &forward.Message{Group: m.Group, To: m.To, Until: m.Until, Stamp: m.Stamp, Data: m.Data})
}

// CheckProgress implements msglog.Feed. The tail checks its own progress.
func (s *StoreNode) CheckProgress(uint64) {}

// Reposition implements msglog.Feed.
func (s *StoreNode) Reposition(move func()) {
	move()
	s.forwarder.Reset()
}

func (s *StoreNode) hasApplied(_ string, seq uint64) bool {
	applied, _ := s.table.progress()
	return applied >= seq
}

func (s *StoreNode) gatewaysOf(user string) spreadResponse {
	all, withUser := s.forwarder.Gateways(user)
	return spreadResponse{digest(all), withUser}
}

func (s *StoreNode) needsHistory() bool  { return true }
func (s *StoreNode) inOrder(step func()) { step() }
func (s *StoreNode) recordsLoaded()      {}

func (s *StoreNode) applyRecord(r forward.Record, seq uint64) {
	before := s.table.set(s.secret.Sum([]byte(r.User)), r.Groups)
	s.report(&r, before, false)
	s.forwarder.Record(seq, &r)
}

func (s *StoreNode) restartRecords(rewind func()) {
	s.Reposition(rewind)
	s.table.clear()
}

// source implements forward.Source.
type source struct{ *StoreNode }

func (s source) Position() (forward.Position, bool) {
	ready := s.log.Ready() && s.records.current()
	return forward.Position{Messages: s.log.Last(), StoredAt: s.log.StoredAt(), Follows: s.records.last.Load()}, ready
}

func (s source) Activity(group forward.Key) forward.Activity { return s.log.Activity(group) }

func (s source) Send(address string, frame []byte) error {
	return s.client.Conn.Publish(address, frame)
}
