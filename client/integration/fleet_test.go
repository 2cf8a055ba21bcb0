//go:build integration

package integration

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/client"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// Clients that ask where to connect follow weights, and a drain, and miss nothing by it.
func TestDispatch(t *testing.T) {
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name, weight string) *testnode.Node {
		door := testnode.NewWire(t, "", nil)
		n := testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
			c.Advertise, c.Knobs["dispatch.weight"] = []string{"ws://" + door.Addr().String()}, weight
		})
		door.Lead(n.Client())
		return n
	}
	a, b := start("a", "0"), start("b", "1")
	got := make(chan string, 10)
	c := client.New("http://"+a.Client()+"/v1/dispatch?user=u", client.Options{
		OnOpen:    func() { got <- "open" },
		OnMessage: func(_ context.Context, m client.Message) error { got <- string(m.Data); return nil },
		OnGap:     func(_ context.Context, g client.Gap) error { got <- g.Reason; return nil },
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { c.Run(t.Context()) })
	b.Eventually("it is at the node that has a weight", func(s *pushdapi.Stats) bool { return s.Users == 1 })
	<-got
	_, turned := a.API.SetKnob(t.Context(), "dispatch.weight", pushdapi.KnobSet{Value: "1"})
	_, drained := b.API.Drain(t.Context(), pushdapi.DrainOrder{})
	b.Eventually("it has left", func(s *pushdapi.Stats) bool { return s.Connections.Total == 0 })
	_, sent := a.API.Send(t.Context(), pushdapi.Send{User: "u", Data: []byte("1")})
	if err := errors.Join(turned, drained, sent); err != nil {
		t.Fatal(err)
	}
	a.Eventually("it has moved", func(s *pushdapi.Stats) bool { return s.Totals.Delivered == 1 })
	if seen := []string{<-got, <-got}; !slices.Contains(seen, "1") || !slices.Contains(seen, "open") {
		t.Errorf("saw %q", seen)
	}
}
