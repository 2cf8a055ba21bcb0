package inbox

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// fleet is inboxes on one store. Nodes whose names begin with "f" forward, and the rest are gateways.
type fleet struct {
	t       testing.TB
	store   *server
	nodes   []string
	tickets atomic.Uint32
}

func newFleet(t *testing.T, nodes ...string) *fleet {
	t.Parallel()
	return &fleet{t: t, store: newStore(t), nodes: nodes}
}

func (f *fleet) open(node string, more ...func(*Config)) *box {
	f.t.Helper()
	return openWith(f.t, f.store, func(c *Config) {
		c.Node, c.Peers = node, func() (forwarders, gateways []string) {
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
		if node[0] != 'f' {
			c.Receivers = NewReceivers()
		}
		for _, configure := range more {
			configure(c)
		}
	})
}

// send stores a message, and repeats that until the store takes it.
func (f *fleet) send(x *box, group bool, to, data string) {
	f.t.Helper()
	x.wait("the store", func() bool {
		ticket := f.tickets.Add(1)
		return x.Write(&store.Write{Group: group, To: []byte(to), ID: []byte(data), Data: []byte(data), Ticket: ticket}) && x.outcome(ticket).Err == nil
	})
}

func (x *box) awaitFeed() *box {
	x.t.Helper()
	x.wait("a forwarder", func() bool { return x.Forwarder() != "" })
	return x
}

// connect does what a login or a bind does.
func (x *box) connect(group bool, name string) {
	x.t.Helper()
	users, groups := []string{name}, []string(nil)
	if group {
		users, groups = nil, users
	}
	ready := make(chan struct{})
	if x.Receivers.Prepare(users, groups, func() { close(ready) }) {
		<-ready
	}
	x.Receivers.Add(group, name)
	x.wait("the follows", func() bool { return group || x.FollowsKnown(name) })
}

func TestGatewayWithoutAReceiverGetsNoBytes(t *testing.T) {
	f := newFleet(t, "f", "with", "without")
	x, with, without := f.open("f"), f.open("with").awaitFeed(), f.open("without").awaitFeed()
	with.connect(false, "u")
	with.connect(true, "g")
	without.connect(true, "u") // a group, not the user
	const size = 256 << 10
	round := 0
	// On a busy machine a gateway may read the whole store for a moment, so the round is repeated.
	x.wait("a round without a byte for the gateway that has no receiver", func() bool {
		round++
		before := without.Conn.Stats().InBytes
		for i, to := range []string{"u", "g"} {
			f.send(x, i == 1, to, fmt.Sprint(round, strings.Repeat(".", size)))
		}
		for _, receiver := range []*box{x, with} {
			x.wait("the messages", func() bool { receiver.mu.Lock(); defer receiver.mu.Unlock(); return len(receiver.arrived) == 2*round })
		}
		x.wait("the position of the other gateway", func() bool { return without.Last() >= with.Last() })
		return without.Conn.Stats().InBytes-before < size
	})
}

// heardOf waits until exactly these messages have arrived for a name.
func (x *box) heardOf(name string, want ...string) {
	x.t.Helper()
	x.wait(fmt.Sprint(want, " for ", name), func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		var got []string
		for _, m := range x.arrived {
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
	x.connect(false, "u")
	var want []string
	send := func() {
		want = append(want, fmt.Sprint(len(want)))
		f.send(x, false, "u", want[len(want)-1])
	}
	send() // as with store nodes that do not forward
	for _, node := range []string{"f1", "f2"} {
		forwarder := f.open(node)
		for x.Forwarder() != node {
			if send(); len(want)%20 == 0 {
				x.awaitFeed()
			}
		}
		send()
		forwarder.Conn.Close() // a crash: it says no goodbye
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
		x.wait("the message, read or live", func() bool {
			x.mu.Lock()
			defer x.mu.Unlock()
			return len(batch.Messages) == 1 || slices.Contains(x.arrived, name+" 1")
		})
	}
}

func TestGatewayKeepsOnlyTheFollowsOfItsUsers(t *testing.T) {
	f := newFleet(t, "f", "gateway")
	follow := func(x *box, user, group string) {
		t.Helper()
		if _, err := x.Follow(t.Context(), user, group, true); err != nil {
			t.Fatal(err)
		}
	}
	writer := open(t, f.store)
	for _, user := range []string{"early", "unfed", "fed", "absent"} {
		follow(writer, user, "a")
	}
	x := f.open("gateway", func(c *Config) { c.Receivers.Add(false, "early") })
	x.connect(false, "unfed")
	f.open("f")
	x.awaitFeed().connect(false, "fed")
	for _, user := range []string{"early", "unfed", "fed"} {
		if got := x.Follows(user); !slices.Equal(got, []string{"a"}) {
			t.Errorf("%s follows %q", user, got)
		}
		follow(writer, user, "b")
		x.wait("a change", func() bool { return len(x.Follows(user)) == 2 })
		x.Receivers.Remove(false, user)
	}
	if got, err := x.Following(t.Context(), "absent"); len(got) != 1 || err != nil || x.Follows("absent") != nil {
		t.Errorf("the store has %q, %v; the gateway keeps %q", got, err, x.Follows("absent"))
	}
	x.wait("an empty table", func() bool {
		x.follows.mu.RLock()
		defer x.follows.mu.RUnlock()
		return len(x.follows.users) == 0
	})
}

func TestSpreadAsksOnlyGatewaysWithTheUser(t *testing.T) {
	f := newFleet(t, "f", "with", "without", "writer")
	var joined [2]atomic.Int32
	f.open("f")
	with := f.open("with", func(c *Config) { c.Joined = func(string) { joined[0].Add(1) } })
	writer := f.open("writer")
	with.connect(false, "u")
	if _, err := writer.Follow(t.Context(), "u", "g", true); err != nil {
		t.Fatal(err)
	}
	if writer.Spread(t.Context(), "u") {
		t.Error("a gateway that no forwarder knows is taken for informed")
	}
	f.open("without", func(c *Config) { c.Joined = func(string) { joined[1].Add(1) } })
	writer.wait("all gateways", func() bool { return writer.Spread(t.Context(), "u") && joined[0].Load() > 0 })
	if got := with.Follows("u"); len(got) != 1 || joined[1].Load() != 0 {
		t.Errorf("the user's gateway knows %q, and the other was asked %d times", got, joined[1].Load())
	}
}

func TestFedGatewayNoticesARestoredStore(t *testing.T) {
	f := newFleet(t, "f", "gateway")
	var rewound atomic.Bool
	forwarder := f.open("f")
	x := f.open("gateway", func(c *Config) { c.Rewound = func(uint64) { rewound.Store(true) } }).awaitFeed()
	x.connect(false, "u")
	f.send(x, false, "u", "1")
	f.store.end()
	backup := t.TempDir()
	if err := os.CopyFS(backup, os.DirFS(f.store.dir)); err != nil {
		t.Fatal(err)
	}
	f.store.start()
	f.send(x, false, "u", "2")
	f.send(x.awaitFeed(), false, "u", "3")
	for _, node := range []*box{x, forwarder} { // the restored store moves both back
		node.heardOf("u", "1", "2", "3")
		node.mu.Lock()
		node.newest = 0
		node.mu.Unlock()
	}
	f.store.end()
	f.store.dir = backup
	f.store.start()
	f.send(x, false, "u", "4")
	x.heardOf("u", "1", "2", "3", "4")
	if !rewound.Load() {
		t.Error("the connections were not moved back")
	}
}
