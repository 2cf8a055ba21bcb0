//go:build integration

package msglog_test

import (
	"os"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

func TestStoreThatStopsIsNotReady(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s)
	x.Await("readiness", func() bool { return x.Figures().Ready })
	s.Stop()
	x.Await("the outage to show", func() bool { return !x.Figures().Ready })
	s.Start()
	x.Await("the recovery to show", func() bool { return x.Figures().Ready })
}

func TestRestoredStoreRewindsNodeAndClients(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s)
	x.Store("u", "", "1")
	s.Stop()
	backup := t.TempDir()
	if err := os.CopyFS(backup, os.DirFS(s.Dir)); err != nil {
		t.Fatal(err)
	}
	s.Start()
	x.Await("the store", func() bool { return x.Store("u", "a", "2").Err == nil })
	x.Await("the store", func() bool { return x.Store("u", "b", "3").Err == nil })
	x.AwaitArrivals("u 1", "u 2", "u 3")
	passed := x.AllowRewind()
	s.Stop()
	s.Dir = backup
	s.Start()
	x.Await("the store", func() bool { return x.Store("u", "c", "4").Err == nil })
	x.AwaitArrivals("u 1", "u 2", "u 3", "u 4")
	x.Await("a rewind", func() bool { return x.Fetch("u", int64(passed)).Rewound })
}

// A node that outlives the store's disk goes on with the empty one.
func TestALostStoreIsMadeAnew(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s)
	follow := func(group string) {
		x.Await("a follower", func() bool { _, err := x.Follow(t.Context(), "u", []string{group}, true); return err == nil })
	}
	follow("a")
	follow("b")
	x.Store("u", "", "1")
	x.AwaitArrivals("u 1")
	s.Stop()
	s.Dir = t.TempDir()
	s.Start()
	x.Await("the store", func() bool { return x.Store("u", "id", "2").Err == nil })
	x.AwaitArrivals("u 1", "u 2")
	follow("c")
	x.Await("what is followed now", func() bool { return slices.Equal(x.Follows("u"), []string{"c"}) })
}
