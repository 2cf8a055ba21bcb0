//go:build integration

package released

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

var until = testwait.For(time.Minute).Until

// gateway is what a program gets: a node with a store and without authentication. Groups that match room:* have a
// history and a member list.
type gateway struct {
	*testing.T
	url, api    string // url logs the user in
	user, group string // no other program uses them
	publisher   *publish.Publisher

	mu   sync.Mutex
	seen []string
}

type programs map[string]func(*gateway)

// runPrograms gives each program its own node, because a message to another program's group can cause a gap.
func runPrograms(t *testing.T, all programs) {
	t.Parallel()
	for name, program := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program(startGateway(t))
		})
	}
}

func startGateway(t *testing.T) *gateway {
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Fleet.Inbox, c.Presence, c.Knobs["groups.history"] = 1, []string{"room:*"}, "room:*"
	})
	api := "http://" + n.PrivateAddr()
	publisher := publish.New([]string{api}, publish.Options{})
	if _, err := publisher.Send(t.Context(), publish.Message{User: "nobody", Class: "stored", Data: 0}); err != nil { // the store is open
		t.Fatal(err)
	}
	return &gateway{T: t, url: "http://" + n.Client() + "/connect?user=ann", api: api, user: "ann", group: "news", publisher: publisher}
}

// run runs a client until stop is called or the program ends.
func (g *gateway) run(c *client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(g.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	g.Cleanup(stop)
	return stop
}

func (g *gateway) check(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g *gateway) send(m publish.Message) {
	g.Helper()
	_, err := g.publisher.Send(g.Context(), m)
	g.check(err)
}

func (g *gateway) note(text string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.seen = append(g.seen, text)
	return nil
}

func (g *gateway) onMessage(_ context.Context, m client.Message) error { return g.note(string(m.Data)) }

func (g *gateway) onGap(_ context.Context, gap client.Gap) error { return g.note(gap.Reason) }

// await waits until the handlers have noted a text, and returns all their notes.
func (g *gateway) await(text string) (seen []string) {
	g.Helper()
	until(g.T, text, func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		seen = slices.Clone(g.seen)
		return slices.Contains(seen, text)
	})
	return seen
}

// expect waits for the last of the texts, and fails unless the handlers have noted exactly these.
func (g *gateway) expect(want ...string) {
	g.Helper()
	if seen := g.await(want[len(want)-1]); !slices.Equal(seen, want) {
		g.Fatalf("saw %q, want %q", seen, want)
	}
}
