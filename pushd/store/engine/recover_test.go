//go:build integration

package engine_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// recoverAfterCrash removes the index of the stream S, and checks that a Recovery rebuilds it.
func recoverAfterCrash(t *testing.T, node string, store *engine.Store) *engine.Recovery {
	t.Helper()
	path, _ := block(store.Dir)
	index := filepath.Join(filepath.Dir(path), "index.db")
	if err := os.Remove(index); err != nil {
		t.Fatal(err)
	}
	r := &engine.Recovery{}
	watched := *store
	watched.Progress = &engine.Progress{}
	if err := r.Run(t.Context(), engine.Config{Node: node, Store: &watched, Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(index); err != nil || !strings.HasPrefix(watched.Progress.String(), "indexing") {
		t.Errorf("%s: %v", watched.Progress, err)
	}
	return r
}

func TestRecoveryOfASingleStoreKeepsItsFindings(t *testing.T) {
	t.Parallel()
	store := &engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 1 << 30, Sync: time.Second}
	e := open(t, engine.Config{Node: "a", Store: store})
	fill(t, e, 1, 16<<20)
	end(t, e)
	flipBit(t, store.Dir)
	recovered := *store
	recovered.Recovered = recoverAfterCrash(t, "a", store)
	if e = open(t, engine.Config{Node: "a", Store: &recovered}); e.Damage() == nil || e.DamageCount() != 1 {
		t.Errorf("%d findings: %v", e.DamageCount(), e.Damage())
	}
}

func TestStartWithoutRecoveryReportsProgress(t *testing.T) {
	t.Parallel()
	progress := &engine.Progress{}
	open(t, engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 1 << 30, Progress: progress}})
	if !strings.HasPrefix(progress.String(), "indexing") {
		t.Errorf("the progress is %q", progress)
	}
}

// An erasure removes the index, and a server that stores nothing afterwards does not write it again.
func TestUpgradeRebuildsAMissingIndexBeforeTheServerStarts(t *testing.T) {
	t.Parallel()
	store := engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 1 << 30, Sync: time.Second}
	e := open(t, engine.Config{Node: "a", Store: new(store)})
	fill(t, e, 1, 16<<20)
	end(t, e)
	path, _ := block(store.Dir)
	index := filepath.Join(filepath.Dir(path), "index.db")
	err := os.Remove(index)
	if err != nil {
		t.Fatal(err)
	}
	err = os.ErrNotExist
	store.Resumed, store.Opening = true, func() { _, err = os.Stat(index) }
	if open(t, engine.Config{Node: "a", Store: &store}); err != nil {
		t.Error(err)
	}
}

func TestRecoveredReplicaCatchesUp(t *testing.T) {
	t.Parallel()
	engines, dirs, start := filledReplicas(t)
	end(t, engines[2])
	recoverAfterCrash(t, "c", &engine.Store{Format: natsformat.Format{}, Dir: dirs[2], Copies: "replica", Sync: time.Second})
	c := conn(t, engines[0].Store)
	start(2)
	until(t, "the replica gets a new message", func() bool {
		_, _ = c.Request("s", []byte("later"), time.Second)
		_, data := block(dirs[2])
		return strings.Contains(string(data), "later")
	})
	if !complete(dirs[2])() || engines[2].Damage() != nil {
		t.Errorf("the replica is incomplete: %v", engines[2].Damage())
	}
}
