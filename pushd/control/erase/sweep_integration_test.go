//go:build integration

package erase

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestSweepsComeByThemselvesAndFinishAnInterruptedErasure(t *testing.T) {
	t.Parallel()
	record := newRecord(t)
	node := inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) { c.Deletions = record })
	e := New(Config{Node: "a", Record: record, Log: slog.New(slog.DiscardHandler), Peers: func() []string { return nil }, Stopped: func() []string { return nil },
		SendOrders: func([]revocation.Entry, []string) {},
		Shards:     func() []string { return []string{""} }, Inbox: func(context.Context, string) *inbox.Inbox { return node.Inbox }})
	deadline := pushdapi.WipeDelay
	if !node.IsFirst() {
		deadline *= 2
	}
	f := func(after time.Duration, user string, want uint64) {
		t.Helper()
		e.sweepDue(t.Context(), time.Now().Add(after))
		if got, err := node.Client.CountMessages(t.Context(), streams.MessageSubject(false, []byte(user))); err != nil || got[0] != want {
			t.Fatalf("after %v, the log has %v messages of %s, want %d: %v", after, got, user, want, err)
		}
	}
	node.Store("bob", "", `"data":1}`)
	node.Store("ann", "", `"data":1}`)
	if _, err := node.Follow(t.Context(), "ann", []string{"room"}, true); err != nil {
		t.Fatal(err)
	}
	late := revocation.DeletionOfAll(false, "bob")
	late.Stamp = time.Now().UnixMicro()
	if _, err := e.record(t.Context(), erasuresOf(deletion.Users{Names: []string{"ann"}})); err != nil { // the erasing node crashes here
		t.Fatal(err)
	}
	f(time.Minute, "ann", 1)
	f(deadline, "ann", 0)
	if groups, err := node.Following(t.Context(), "ann"); err != nil || len(groups) > 0 {
		t.Errorf("ann follows %q: %v", groups, err)
	}
	if oldest, err := node.Maintenance.Unswept(t.Context()); err != nil || !oldest.IsZero() {
		t.Errorf("another sweep is due for %v: %v", oldest, err)
	}
	f(deadline, "bob", 1)
	record.Adopt(late) // from a node that was cut off
	f(deadline, "bob", 0)
}
