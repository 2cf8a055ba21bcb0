package erase

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// An upgrade closes the replica for a moment. Nobody must be told to delete it then.
func TestClosedReplicaIsNoOldCopy(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(natsformat.Format{}.StreamsDir(filepath.Join(dir, "together")), 0o700); err != nil {
		t.Fatal(err)
	}
	for owned, want := range map[bool]string{true: pushdapi.NodePending, false: pushdapi.NodeOldCopy} {
		if got := describeDisk("a", respond(t, Config{Dir: dir}, owned)); got.State != want {
			t.Errorf("owned %v: %+v", owned, got)
		}
	}
}

func TestDataThatWasSetAsideIsAnOldCopy(t *testing.T) {
	for _, name := range []string{"aside/alone.1", "aside/recovered-20270101T120000Z", "recovered-20270101T120000Z", "replaced-20270101T120000Z"} {
		state := t.TempDir()
		aside := filepath.Join(state, name)
		if err := errors.Join(os.Mkdir(filepath.Join(state, "aside"), 0o700), os.Mkdir(aside, 0), os.Mkdir(filepath.Join(state, "recorder"), 0o700)); err != nil {
			t.Fatal(err)
		}
		got := describeDisk("a", respond(t, Config{StateDir: state}, false))
		if got.State != pushdapi.NodeOldCopy || !strings.HasSuffix(got.Detail, "delete "+aside+".") {
			t.Errorf("with %s: %+v", name, got)
		}
		if err := os.Remove(aside); err != nil {
			t.Fatal(err)
		}
		if got := describeDisk("a", respond(t, Config{StateDir: state}, false)); got.State != pushdapi.NodeErased {
			t.Errorf("after deleting %s: %+v", name, got)
		}
	}
}

// respond returns what a node without an open replica says about its disk.
func respond(t *testing.T, cfg Config, ownsReplica bool) *response {
	return newWithoutReplica(t, cfg, ownsReplica).respond(&request{Wiped: new(int64(7))})
}

func newWithoutReplica(t *testing.T, cfg Config, ownsReplica bool) *Eraser {
	cfg.Node, cfg.Log, cfg.Record = "a", slog.New(slog.DiscardHandler), newRecord(t)
	cfg.Replica = func() *engine.Replica { return nil }
	cfg.Shards = func() []string { return nil }
	cfg.OwnsReplica = func() bool { return ownsReplica }
	return New(cfg)
}

func TestPrefixIsNotErasedWhileANodeWouldIgnoreThat(t *testing.T) {
	lastRelease := func(context.Context, string, string) []byte { return []byte(`{"erased":true,"erasing_node":"b"}`) }
	e := newWithoutReplica(t, Config{Peers: func() []string { return []string{"b"} }, Ask: lastRelease}, false)
	if _, err := e.Erase(t.Context(), deletion.Users{Prefix: "acme:"}); err == nil || !strings.Contains(err.Error(), "node b") || e.Record.Any() {
		t.Errorf("got %v", err)
	}
}
