package erase

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// An upgrade closes the replica for a moment. Nobody must be told to delete it then.
func TestClosedReplicaIsNoOldCopy(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(natsformat.Format{}.StreamsDir(filepath.Join(dir, "together")), 0o700); err != nil {
		t.Fatal(err)
	}
	question, _ := json.Marshal(request{ID: "1", User: []byte("ann"), Deleted: true, Entries: map[string]uint64{"": 7}})
	for owned, want := range map[bool]string{true: pushdapi.NodePending, false: pushdapi.NodeOldCopy} {
		synctest.Test(t, func(t *testing.T) {
			e := New(Config{Node: "a", Dir: dir, Log: slog.New(slog.DiscardHandler), Engine: func() *engine.Engine { return nil },
				Shards: func() []string { return nil }, OwnsReplica: func() bool { return owned }, Forget: func(context.Context, string) error { return nil }})
			e.Answer(Question + string(question))
			synctest.Wait()
			var r response
			if err := json.Unmarshal(e.Answer(Question+string(question)), &r); err != nil {
				t.Fatal(err)
			}
			if got := describe("a", &r, owned); got.State != want {
				t.Errorf("owned %v: %+v", owned, got)
			}
		})
	}
}

func TestInterruptedErasureIsAProblemUntilItIsRepeated(t *testing.T) {
	t.Parallel()
	node := inboxtest.Open(t, inboxtest.NewServer(t))
	node.Store("ann", "", "private")
	erase := func(user string) uint64 {
		t.Helper()
		done, err := node.Maintenance.Erase(t.Context(), user, recipients)
		if err != nil {
			t.Fatal(err)
		}
		return done.Entry
	}
	last := erase("ann")
	log, err := node.Client.JS.Stream(t.Context(), streams.Erasures)
	if err == nil {
		err = log.DeleteMsg(t.Context(), last) // as if the erasing node had crashed before it wrote that entry
	}
	if err != nil {
		t.Fatal(err)
	}
	erase("bob")

	e := New(Config{Inbox: func(context.Context, string) *inbox.Inbox { return node.Inbox }})
	var unfinished maintenance.Unfinished
	reported := func() bool {
		e.checkUnfinished(t.Context(), &unfinished)
		return e.Problem(time.Now().Add(2*waitMax)) != nil
	}
	node.Await("the problem", reported)
	if p := e.Problem(time.Now().Add(2 * waitMax)); p.Code != pushdapi.ProblemEraseFailed || !strings.Contains(p.Message, "pushctl erase") {
		t.Errorf("got %+v", p)
	}
	if p := e.Problem(unfinished.Oldest().Add(time.Second)); p != nil {
		t.Errorf("an erasure that may still be running is reported: %+v", p)
	}
	erase("ann")
	node.Await("the end of the problem", func() bool { return !reported() })
}

func TestErasureOutlastsItsCaller(t *testing.T) {
	t.Parallel()
	node := inboxtest.Open(t, inboxtest.NewServer(t))
	node.Store("ann", "", "private")
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	if _, err := node.Client.Conn.Subscribe(streams.ErasureSubject, func(*nats.Msg) { hangUp() }); err != nil {
		t.Fatal(err)
	}
	if _, err := node.Maintenance.Erase(ctx, "ann", recipients); err != nil {
		t.Fatal(err)
	}
	if owed, err := node.Maintenance.Erasures(t.Context(), 0, recipients); err != nil || len(owed.Finished) != 1 {
		t.Errorf("the replicas find %d finished erasures: %v", len(owed.Finished), err)
	}
}
