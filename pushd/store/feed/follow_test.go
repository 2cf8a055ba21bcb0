//go:build integration

package feed_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// What nodes are told at the same moment holds, on all of them and over restarts.
func TestFollow(t *testing.T) {
	s := inboxtest.NewServer(t)
	x, y := inboxtest.Open(t, s), inboxtest.Open(t, s)
	follow := func(b *inboxtest.Node, group string, in bool) {
		t.Helper()
		if _, err := b.Follow(t.Context(), "alice", []string{group}, in); err != nil {
			t.Error(err)
		}
	}
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() { follow([]*inboxtest.Node{x, y}[i%2], fmt.Sprint("g", i), true) })
	}
	all.Wait()
	follow(x, "g7", false)
	follow(x, "g7", false)
	follow(y, "g8", true) // again
	if got := x.Follows("alice"); len(got) != 19 || slices.Contains(got, "g7") {
		t.Errorf("who has changed it knows %q", got)
	}
	y.Await("the other node", func() bool { return len(y.Follows("alice")) == 19 })
	for _, b := range []*inboxtest.Node{x, y} {
		b.Close()
	}
	s.Stop()
	s.Start()
	z := inboxtest.Open(t, s)
	z.Await("a new node", func() bool { return len(z.Follows("alice")) == 19 })
	if got := z.Follows("bob"); got != nil {
		t.Errorf("bob follows %q", got)
	}
}

func TestFollowHasABound(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	for i := range store.FollowsMax {
		if _, err := x.Follow(t.Context(), "u", []string{fmt.Sprint(i)}, true); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := x.Follow(t.Context(), "u", []string{"more"}, true); err != store.ErrFollows {
		t.Errorf("one too many: %v", err)
	}
}

func TestFollowOvertakenByAMessageIsLate(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s)
	late := make(chan bool, 2)
	y := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Events.Followed = func(c store.FollowChange) { late <- c.Late }
	})
	y.Await("the follows", func() bool { return y.FollowsKnown("u") })
	busy := forward.Activity{Group: forward.KeyOf(true, []byte("busy")), Seq: 1, StoredAt: time.Now().Add(time.Hour).UnixNano()}
	y.Log.AcceptFrame(&forward.Frame{Activity: []forward.Activity{busy}})
	for _, group := range []string{"silent", "busy"} {
		if _, err := x.Follow(t.Context(), "u", []string{group}, true); err != nil {
			t.Fatal(err)
		}
		if got := <-late; got != (group == "busy") {
			t.Errorf("following %s: late is %v", group, got)
		}
	}
}

func TestFollowerReadsNothingFromBeforeTheFollow(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	follow := func(group string, in bool) {
		if _, err := x.Follow(t.Context(), "u", []string{group}, in); err != nil {
			t.Fatal(err)
		}
	}
	follow("old", true)
	forged := x.StoreToGroup("new", "secret") - 1
	x.StoreToGroup("old", "a")
	follow("new", true)
	x.StoreToGroup("new", "b")
	both := []string{"old", "new"}
	x.Expect(x.FetchFollowed("u", -1, both...), "a", "b")
	x.Expect(x.FetchFollowed("u", int64(forged), both...), "a", "b")

	follow("new", false)
	x.StoreToGroup("new", "while not following")
	follow("new", true)
	x.StoreToGroup("new", "c")
	follow("new", true) // a repeat changes nothing
	x.Expect(x.FetchFollowed("u", int64(forged), both...), "a", "c")
}

func TestFollowsAreCompatibleWithRelease040(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	start := x.StoreToGroup("released", "a") - 1
	if _, err := x.Client.Append(t.Context(), streams.FollowsSubject("u"), []byte(`{"groups":["released"]}`)); err != nil {
		t.Fatal(err)
	}
	if _, err := x.Follow(t.Context(), "u", []string{"new"}, true); err != nil {
		t.Fatal(err)
	}
	x.Expect(x.FetchFollowed("u", int64(start), "released", "new"), "a")
	data, _, err := x.Client.GetFromLeader(t.Context(), streams.Follows, streams.NewestOf(streams.FollowsSubject("u")))
	var released struct{ Groups []string }
	if err != nil || json.Unmarshal(data, &released) != nil || !slices.Equal(released.Groups, []string{"released", "new"}) {
		t.Errorf("release 0.4.0 reads %s as %v, %v", data, released, err)
	}
}

func TestFollowIsAppliedAfterTheMessagesBeforeIt(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s)
	events := make(chan string, 2)
	y := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Events.Followed = func(store.FollowChange) { events <- "follow" }
	})
	y.Await("the follows", func() bool { return y.FollowsKnown("u") })
	next := x.StoreToGroup("news", "a") + 1
	record, _ := json.Marshal(streams.FollowsRecord{Groups: []string{"news"}, Since: map[string]uint64{"news": next}})
	began := time.Now()
	if _, err := x.Client.Append(t.Context(), streams.FollowsSubject("u"), record); err != nil {
		t.Fatal(err)
	}
	<-events
	if waited := time.Since(began); waited < time.Second/2 {
		t.Errorf("the node lacks a message, and has applied the follow after %v", waited)
	}
}
