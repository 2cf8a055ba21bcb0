//go:build integration

package feed_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/feed"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

// member is a node of a fleet.
type member struct{ *inboxtest.Node }

// fleet is inboxes on one store. Nodes whose names begin with "f" forward, and the rest are gateways.
type fleet struct {
	t       testing.TB
	store   *inboxtest.Server
	nodes   []string
	tickets atomic.Uint32
}

func newFleet(t *testing.T, nodes ...string) *fleet {
	t.Parallel()
	return &fleet{t: t, store: inboxtest.NewServer(t), nodes: nodes}
}

func (f *fleet) open(node string, more ...func(*inboxtest.Config)) *member {
	f.t.Helper()
	return &member{inboxtest.OpenWith(f.t, f.store, func(c *inboxtest.Config) {
		c.Node = node
		c.Gateway = node[0] != 'f'
		c.Peers = func() (forwarders, gateways []string) {
			for _, other := range f.nodes {
				switch {
				case other == node:
				case other[0] == 'f':
					forwarders = append(forwarders, other)
				default:
					gateways = append(gateways, other)
				}
			}
			return forwarders, gateways
		}
		for _, configure := range more {
			configure(c)
		}
	})}
}

// send stores a message, and repeats that until the store takes it.
func (f *fleet) send(x *member, group bool, to, data string) {
	f.t.Helper()
	x.Await("the store", func() bool {
		ticket := f.tickets.Add(1)
		return x.Write(&store.Write{Group: group, To: []byte(to), ID: []byte(data), Data: []byte(data), Ticket: ticket}) && x.Result(ticket).Err == nil
	})
}

func (x *member) awaitFeed() *member {
	x.T.Helper()
	x.Await("a forwarder", func() bool { return x.Feed.Forwarder() != "" })
	return x
}

// subscribe does what a login or a bind does.
func (x *member) subscribe(group bool, name string) {
	x.T.Helper()
	users, groups := []string{name}, []string(nil)
	if group {
		users, groups = nil, users
	}
	ready := make(chan struct{})
	if x.Receivers.Prepare(users, groups, func() { close(ready) }) {
		<-ready
	}
	x.Receivers.Add(group, name)
	x.Await("the follows", func() bool { return group || x.FollowsKnown(name) })
}

func TestGatewayWithoutAReceiverGetsNoBytes(t *testing.T) {
	f := newFleet(t, "f", "with", "without")
	x, with, without := f.open("f"), f.open("with").awaitFeed(), f.open("without").awaitFeed()
	with.subscribe(false, "u")
	with.subscribe(true, "g")
	without.subscribe(true, "u") // a group, not the user
	const size = 256 << 10
	round := 0
	// On a busy machine a gateway may read the whole store for a moment, so the round is repeated.
	x.Await("a round without a byte for the gateway that has no receiver", func() bool {
		round++
		before := without.Client.Conn.Stats().InBytes
		for i, to := range []string{"u", "g"} {
			f.send(x, i == 1, to, fmt.Sprint(round, strings.Repeat(".", size)))
		}
		for _, receiver := range []*member{x, with} {
			x.Await("the messages", func() bool { return len(receiver.Arrivals()) == 2*round })
		}
		x.Await("the position of the other gateway", func() bool { return without.Last() >= with.Last() })
		return without.Client.Conn.Stats().InBytes-before < size
	})
}

func TestGatewayGetsTheStoresTime(t *testing.T) {
	f := newFleet(t, "f", "gateway")
	x, gateway := f.open("f"), f.open("gateway").awaitFeed()
	gateway.subscribe(false, "u")
	f.send(x, false, "u", "1")
	x.heardOf("u", "1")
	gateway.heardOf("u", "1")
	if got, want := gateway.Times(), x.Times(); !slices.Equal(got, want) || want[0] < 1e12 {
		t.Errorf("got %v, want %v in milliseconds", got, want)
	}
}

// heardOf waits until exactly these messages have arrived for a name.
func (x *member) heardOf(name string, want ...string) {
	x.T.Helper()
	x.Await(fmt.Sprint(want, " for ", name), func() bool {
		var got []string
		for _, m := range x.Arrivals() {
			if data, ok := strings.CutPrefix(m, name+" "); ok {
				got = append(got, data)
			}
		}
		return slices.Equal(got, want)
	})
}

func TestGatewayOutlivesItsForwarders(t *testing.T) {
	f := newFleet(t, "f1", "f2", "gateway")
	x := f.open("gateway")
	x.subscribe(false, "u")
	var want []string
	send := func() {
		want = append(want, fmt.Sprint(len(want)))
		f.send(x, false, "u", want[len(want)-1])
	}
	send() // as with store nodes that do not forward
	for _, node := range []string{"f1", "f2"} {
		forwarder := f.open(node)
		for x.Feed.Forwarder() != node {
			send()
			if len(want)%20 == 0 {
				x.awaitFeed()
			}
		}
		send()
		forwarder.Client.Conn.Close() // a crash: it says no goodbye
		send()
		x.heardOf("u", want...)
	}
}

// A read that began before the forwarder knew its name would end at a position after which
// messages to that name were still dropped.
func TestReadWaitsForItsName(t *testing.T) {
	f := newFleet(t, "f", "gateway")
	forwarder, x := f.open("f"), f.open("gateway").awaitFeed()
	for i := range 20 {
		name := fmt.Sprint("g", i)
		from := x.Last()
		f.send(forwarder, true, name, "1")
		x.Receivers.Add(true, name)
		got := make(chan *store.Batch, 1)
		x.Read(store.Ask{All: []string{name}, After: from, Got: func(b *store.Batch) { got <- b }})
		batch := <-got
		x.Await("the message, read or live", func() bool {
			return len(batch.Messages) == 1 || slices.Contains(x.Arrivals(), name+" 1")
		})
	}
}

func TestGatewayKeepsOnlyTheFollowsOfItsUsers(t *testing.T) {
	f := newFleet(t, "f", "gateway")
	follow := func(x *member, user, group string) {
		t.Helper()
		if _, err := x.Follow(t.Context(), user, []string{group}, true); err != nil {
			t.Fatal(err)
		}
	}
	writer := &member{inboxtest.Open(t, f.store)}
	for _, user := range []string{"early", "unfed", "fed", "absent"} {
		follow(writer, user, "a")
	}
	x := f.open("gateway", func(c *inboxtest.Config) { c.Receivers.Add(false, "early") })
	x.subscribe(false, "unfed")
	f.open("f")
	x.awaitFeed().subscribe(false, "fed")
	for _, user := range []string{"early", "unfed", "fed"} {
		if got := x.Follows(user); !slices.Equal(got, []string{"a"}) {
			t.Errorf("%s follows %q", user, got)
		}
		follow(writer, user, "b")
		x.Await("a change", func() bool { return len(x.Follows(user)) == 2 })
		x.Receivers.Remove(false, user)
	}
	if got, err := x.Following(t.Context(), "absent"); len(got) != 1 || err != nil || x.Follows("absent") != nil {
		t.Errorf("the store has %q, %v; the gateway keeps %q", got, err, x.Follows("absent"))
	}
	x.Await("an empty table", func() bool {
		return x.Feed.(*feed.Gateway).UsersWithFollows() == 0
	})
}

func TestSpreadAsksOnlyGatewaysWithTheUser(t *testing.T) {
	f := newFleet(t, "f", "with", "without", "writer")
	var joined [2]atomic.Int32
	f.open("f")
	with := f.open("with", func(c *inboxtest.Config) { c.Joined = func(string) { joined[0].Add(1) } })
	writer := f.open("writer")
	with.subscribe(false, "u")
	if _, err := writer.Follow(t.Context(), "u", []string{"g"}, true); err != nil {
		t.Fatal(err)
	}
	if writer.Feed.Spread(t.Context(), "u") {
		t.Error("a gateway that no forwarder knows is taken for informed")
	}
	f.open("without", func(c *inboxtest.Config) { c.Joined = func(string) { joined[1].Add(1) } })
	writer.Await("all gateways", func() bool { return writer.Feed.Spread(t.Context(), "u") && joined[0].Load() > 0 })
	if got := with.Follows("u"); len(got) != 1 || joined[1].Load() != 0 {
		t.Errorf("the user's gateway knows %q, and the other was asked %d times", got, joined[1].Load())
	}
}

func TestFedGatewayNoticesARestoredStore(t *testing.T) {
	f := newFleet(t, "f", "gateway")
	var rewound atomic.Bool
	forwarder := f.open("f")
	x := f.open("gateway", func(c *inboxtest.Config) { c.Rewound = func(uint64) { rewound.Store(true) } }).awaitFeed()
	x.subscribe(false, "u")
	f.send(x, false, "u", "1")
	f.store.Stop()
	backup := t.TempDir()
	if err := os.CopyFS(backup, os.DirFS(f.store.Dir)); err != nil {
		t.Fatal(err)
	}
	f.store.Start()
	f.send(x, false, "u", "2")
	f.send(x.awaitFeed(), false, "u", "3")
	for _, node := range []*member{x, forwarder} { // the restored store moves both back
		node.heardOf("u", "1", "2", "3")
		node.AllowRewind()
	}
	f.store.Stop()
	f.store.Dir = backup
	f.store.Start()
	f.send(x, false, "u", "4")
	x.heardOf("u", "1", "2", "3", "4")
	if !rewound.Load() {
		t.Error("the connections were not moved back")
	}
}
