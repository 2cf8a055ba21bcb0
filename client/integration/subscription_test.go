//go:build integration

package integration

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/client"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// recorder notes the messages and gaps of a subscription.
type recorder struct {
	mu   sync.Mutex
	seen []string
}

func (r *recorder) options(pos string) client.SubscriptionOptions {
	note := func(s string) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.seen = append(r.seen, s)
		return nil
	}
	return client.SubscriptionOptions{
		Pos:       pos,
		OnMessage: func(_ context.Context, m client.Message) error { return note(string(m.Data)) },
		OnGap:     func(_ context.Context, g client.Gap) error { return note(g.Reason) },
	}
}

func (r *recorder) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.seen)
}

func same(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A subscription survives cut connections, and a later client resumes it on another node.
func TestSubscriptionAcrossCutsAndNodes(t *testing.T) {
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
		})
	}
	a, b := start("a"), start("b")
	var linked atomic.Bool
	run(t, client.New("http://"+a.Client()+"/connect?user=probe", client.Options{OnMessage: func(context.Context, client.Message) error { linked.Store(true); return nil }}))
	until(t, "the nodes are linked", func() bool {
		_, err := b.API.Send(t.Context(), pushdapi.Send{User: "probe", Data: []byte("0")})
		return err == nil && linked.Load()
	})
	var sent []string
	send := func(count int) {
		p := a.API.Publish(t.Context(), false, nil)
		for range count {
			sent = append(sent, strconv.Itoa(len(sent)))
			p.Send(&pushdapi.Send{Group: "g", Data: []byte(sent[len(sent)-1])})
		}
		if _, err := p.Close(); err != nil {
			t.Fatal(err)
		}
	}
	var r recorder
	caughtUp := func() { until(t, "all messages", func() bool { return len(r.all()) >= len(sent) }) }
	dice := rand.New(rand.NewPCG(7, 7))
	wire := testnode.NewWire(t, a.Client(), func() int64 { return 1000 + dice.Int64N(3000) })
	c := hurried(client.New("http://"+wire.Addr().String()+"/connect?user=ann", client.Options{}))
	s := c.Subscribe("g", r.options(""))
	stop, _ := run(t, c)
	until(t, "a position", func() bool { return s.Pos() != "" })
	for range 10 {
		send(30)
		caughtUp()
	}
	stop()
	send(100)
	c = client.New("http://"+b.Client()+"/connect?user=ann", client.Options{})
	run(t, c)
	if err := c.Subscribe("g", r.options(s.Pos())).Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	send(10)
	caughtUp()
	same(t, r.all(), sent...)
	if wire.Cuts.Load() < 3 {
		t.Errorf("only %d cuts", wire.Cuts.Load())
	}
}
