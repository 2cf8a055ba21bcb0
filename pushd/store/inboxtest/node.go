package inboxtest

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/feed"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Timeout is how long a test waits for something that must happen.
const Timeout = 30 * time.Second

// Config is the configuration of a Node.
type Config struct {
	inbox.Config
	Gateway   bool
	Receivers *feed.Receivers // for a gateway
}

// Node is an Inbox that records the results of its writes and the messages that arrive.
type Node struct {
	*inbox.Inbox
	T         testing.TB
	Receivers *feed.Receivers

	tickets atomic.Uint32

	mu      sync.Mutex
	results map[uint32]store.WriteResult
	arrived []string
	times   []int64
	newest  uint64
}

// Open starts a node and waits until it is ready. knobs are pairs of a name and a value.
func Open(t testing.TB, s *Server, knobs ...string) *Node {
	t.Helper()
	return OpenWith(t, s, func(*Config) {}, knobs...)
}

// OpenWith is like Open, but lets the test change the configuration.
func OpenWith(t testing.TB, s *Server, configure func(*Config), knobs ...string) *Node {
	t.Helper()
	x := &Node{T: t, Receivers: feed.NewReceivers(), results: map[uint32]store.WriteResult{}}
	c := Config{Config: Defaults(t, s.Connect(), knobs...), Receivers: x.Receivers}
	c.Since = s.Since
	c.Events.Settled = x.settled
	c.Events.Arrived = x.noteArrival
	configure(&c)
	var err error
	if c.Gateway {
		x.Inbox, err = inbox.NewGateway(c.Config, c.Receivers)
	} else {
		x.Inbox, err = inbox.NewStoreNode(c.Config)
	}
	if err == nil {
		err = x.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(x.Close)
	x.Await("the store", x.Ready)
	return x
}

// Defaults returns the configuration of a node without peers whose callbacks do nothing.
func Defaults(t testing.TB, conn *nats.Conn, knobs ...string) inbox.Config {
	t.Helper()
	registry := knob.NewRegistry()
	declared := streams.NewKnobs(registry)
	for pair := range slices.Chunk(knobs, 2) {
		if _, err := registry.Set(pair[0], pair[1], "test", ""); err != nil {
			t.Fatal(err)
		}
	}
	return inbox.Config{
		Streams: streams.Config{Conn: conn, Replicas: 1, Knobs: declared, Log: slog.New(slog.DiscardHandler)},
		Provision: provision.Config{
			PauseWrites: func(ctx context.Context, change func(context.Context)) { change(ctx) },
			Outgrown:    func() bool { return false },
			Authority:   func(string) provision.Authority { return provision.MaySet },
		},
		Events: store.Events{
			Settled:  func(uint32, store.WriteResult) {},
			Arrived:  func(*store.Message) {},
			Followed: func(store.FollowChange) {},
		},
		Node:          "node",
		Peers:         func() (_, _ []string) { return nil, nil },
		Reaches:       func(string) bool { return true },
		Joined:        func(string) {},
		Rewound:       func(uint64) {},
		Refetch:       func() {},
		Wrote:         func([]byte, store.WriteResult) {},
		WantsAcks:     func(string) bool { return true },
		Acked:         func(string, uint64) {},
		Parked:        func(string, *store.Message) {},
		Evicted:       func(string) {},
		Belongs:       func(string) bool { return true },
		CountsExpired: func() bool { return false },
	}
}

func (x *Node) settled(ticket uint32, result store.WriteResult) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.results[ticket] = result
}

func (x *Node) noteArrival(m *store.Message) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if m.Seq <= x.newest {
		x.T.Errorf("%d (%s) arrives after %d; so far %q", m.Seq, m.Data, x.newest, x.arrived)
	}
	x.newest = m.Seq
	x.times = append(x.times, m.Time)
	x.arrived = append(x.arrived, fmt.Sprintf("%s %s", m.To, m.Data))
}

// Arrivals returns the receiver and data of each message that has arrived.
func (x *Node) Arrivals() []string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.arrived)
}

// Times returns the Time of each message that has arrived.
func (x *Node) Times() []int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.times)
}

// AwaitArrivals waits until Arrivals returns want.
func (x *Node) AwaitArrivals(want ...string) {
	x.T.Helper()
	x.Await(fmt.Sprint(want), func() bool { return slices.Equal(x.Arrivals(), want) })
}

// AllowRewind lets the next message have any position, and returns the position of the last one.
func (x *Node) AllowRewind() uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	newest := x.newest
	x.newest = 0
	return newest
}

// Await fails the test unless ok becomes true.
func (x *Node) Await(what string, ok func() bool) {
	x.T.Helper()
	testwait.For(Timeout).Until(x.T, what, ok)
}

// Result waits for the result of a write.
func (x *Node) Result(ticket uint32) (result store.WriteResult) {
	x.T.Helper()
	x.Await("the result of a write", func() (ok bool) {
		x.mu.Lock()
		defer x.mu.Unlock()
		result, ok = x.results[ticket]
		return ok
	})
	return result
}

// Begin begins a write, and returns its ticket.
func (x *Node) Begin(w store.Write) uint32 {
	x.T.Helper()
	w.Ticket = x.tickets.Add(1)
	x.Await("capacity for a write", func() bool { return x.Write(&w) })
	return w.Ticket
}

// Store writes a message to a user, and returns the result.
func (x *Node) Store(user, id, data string) store.WriteResult {
	x.T.Helper()
	return x.Result(x.Begin(store.Write{To: []byte(user), ID: []byte(id), Data: []byte(data)}))
}

// Fill stores n messages whose data is their number, and waits until they have arrived.
func (x *Node) Fill(n int, userOf func(i int) string) {
	x.T.Helper()
	var ticket uint32
	for i := range n {
		ticket = x.Begin(store.Write{To: []byte(userOf(i)), Data: fmt.Append(nil, i)})
	}
	last := x.Result(ticket)
	if last.Err != nil {
		x.T.Fatal(last.Err)
	}
	x.Await("the last message", func() bool { return x.Last() >= last.Seq })
}

// Fetch reads a user's messages after a position, or after their acknowledgement if the position is negative.
func (x *Node) Fetch(user string, after int64) *store.Batch {
	x.T.Helper()
	got := make(chan *store.Batch, 1)
	a := store.Ask{To: user, After: uint64(max(0, after)), Floor: after < 0, First: true, Got: func(b *store.Batch) { got <- b }}
	x.Await("capacity for a read", func() bool { return x.Read(a) })
	return <-got
}

// StoreToGroup writes a message to a group, waits until it has arrived, and returns its position.
func (x *Node) StoreToGroup(group, data string) uint64 {
	x.T.Helper()
	result := x.Result(x.Begin(store.Write{Group: true, To: []byte(group), Data: []byte(data)}))
	x.Await("the message", func() bool { return result.Err == nil && x.Last() >= result.Seq })
	return result.Seq
}

// FetchFollowed is Fetch for groups that a user has no other right to than a follow.
func (x *Node) FetchFollowed(user string, after int64, groups ...string) *store.Batch {
	x.T.Helper()
	got := make(chan *store.Batch, 1)
	var limits []store.Limit
	for _, group := range groups {
		limits = append(limits, store.Limit{Group: group, Start: store.Start{Since: x.Last(), Owed: store.OwedIfMoved}})
	}
	a := store.Ask{To: store.GroupsOf(user), All: groups, Limited: limits, Followers: []string{user}, Users: []string{user},
		After: uint64(max(0, after)), Floor: after < 0, First: true, Got: func(b *store.Batch) { got <- b }}
	x.Await("capacity for a read", func() bool { return x.Read(a) })
	return <-got
}

// Texts returns the data of a batch's messages.
func Texts(b *store.Batch) (out []string) {
	for _, m := range b.Messages {
		out = append(out, string(m.Data))
	}
	return out
}

// Expect fails the test unless a batch has exactly these messages.
func (x *Node) Expect(got *store.Batch, want ...string) {
	x.T.Helper()
	if got.Err != nil || !slices.Equal(Texts(got), want) {
		x.T.Fatalf("read %q, %v; want %q", Texts(got), got.Err, want)
	}
}
