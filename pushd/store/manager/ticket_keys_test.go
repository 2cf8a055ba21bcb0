//go:build integration

package manager

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// loneNode has the only replica, and no keepers.
type loneNode struct {
	Directory
	Record
	Fleet
}

func (loneNode) HasStore() bool               { return true }
func (loneNode) Replicas() int                { return 1 }
func (loneNode) Store(string) keeperapi.Store { return keeperapi.Store{} }
func (loneNode) Alone() bool                  { return true }
func (loneNode) Reaches(string) bool          { return true }
func (loneNode) Keepers() pushdapi.Follow     { return pushdapi.Follow{Mode: pushdapi.FollowOff} }

func TestTicketKeysStayWhileTheStoreReopens(t *testing.T) {
	t.Parallel()
	log, registry := slog.New(slog.DiscardHandler), knob.NewRegistry()
	e, err := engine.Open(engine.Config{Node: "a", Listen: "127.0.0.1:0", Log: log, Secret: []byte("of the test"),
		Store: &engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 8 << 30, Sync: time.Second}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close(context.Background()) })
	m := New(Config{Node: Node{Name: "a", Inbox: 1}, Directory: loneNode{}, Record: loneNode{}, Fleet: loneNode{},
		Knobs: streams.NewKnobs(registry), Registry: registry, Uptime: func() time.Duration { return time.Hour }, Log: log,
		Hooks: Hooks{
			Events:    store.Events{Arrived: func(*store.Message) {}, Followed: func(store.FollowChange) {}},
			Webhooks:  func() bool { return false },
			WhileOpen: func(ctx context.Context) { <-ctx.Done() },
		}})
	if keys := m.TicketKeys(); keys != nil {
		t.Errorf("the keys are %q before the store has been open", keys)
	}

	end := m.Use(e)
	testwait.For(time.Minute).Until(t, "the store has keys", func() bool { return len(m.TicketKeys()) > 0 })
	want := m.TicketKeys()
	end(t.Context())
	if got := m.TicketKeys(); !slices.Equal(got, want) {
		t.Fatalf("the keys of the closed store are %q, want %q", got, want)
	}

	defer m.Use(e)(t.Context())
	testwait.For(time.Minute).Every(time.Millisecond).Until(t, "the store is open again", func() bool {
		b := m.now.Load()
		open := b != nil && b.Ready()
		if got := m.TicketKeys(); !slices.Equal(got, want) {
			t.Fatalf("the keys of the opening store are %q, want %q", got, want)
		}
		return open
	})
}
