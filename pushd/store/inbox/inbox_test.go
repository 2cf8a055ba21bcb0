//go:build integration

package inbox_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/storetest"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T, events store.Events, limit int) store.Store {
		return inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) { c.Events = events }, "inbox.messages_max", fmt.Sprint(limit)).Inbox
	})
}

func TestStoredMessagesComeBackInOrder(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	first := x.Store("alice", "", "1")
	x.Store("bob", "", "2")
	x.Store("alice", "", "3")
	x.Expect(x.Fetch("alice", 0), "1", "3")
	x.Expect(x.Fetch("alice", int64(first.Seq)), "3")
	x.Expect(x.Fetch("carol", 0))
	last := x.Store("a.b *>\x7fü", "", "odd name")
	x.Expect(x.Fetch("a.b *>\x7fü", 0), "odd name")
	x.Await("arrivals", func() bool { return x.Last() == last.Seq })
	want := `["alice 1" "bob 2" "alice 3" "a.b *>\x7fü odd name"]`
	if got := fmt.Sprintf("%q", x.Arrivals()); got != want {
		t.Errorf("arrived %s\nwant    %s", got, want)
	}
	if b := x.Fetch("alice", 0); b.Upto != last.Seq || b.More || b.Missed {
		t.Errorf("a whole answer says %+v", b)
	}
}
