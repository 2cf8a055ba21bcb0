//go:build integration

package engine_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func TestStartThatHangsCanBeInterrupted(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	resume := make(chan struct{})
	store := engine.Store{Format: natsformat.Format{}, Dir: t.TempDir(), Max: 1 << 30, Sync: time.Second}
	hanging := store
	hanging.Opening = func() {
		stop()
		<-resume
	}
	_, err := engine.OpenContext(ctx, engine.Config{Node: "a", Store: &hanging, Log: slog.New(slog.DiscardHandler)})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the interrupted start: %v", err)
	}
	soon, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := store.AwaitIdle(soon); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the directory is free while the abandoned start uses it: %v", err)
	}
	close(resume)
	fill(t, open(t, engine.Config{Node: "a", Store: &store}), 1, 16<<20)
}
