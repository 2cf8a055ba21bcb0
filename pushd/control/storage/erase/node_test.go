package erase

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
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
