//go:build integration

package engine_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// After a power failure, the stream's own files can lack all messages that the Raft log has.
func TestSurvivorReplaysItsRaftLog(t *testing.T) {
	t.Parallel()
	const count = 20
	var all []keeperapi.Peer
	var stores []*engine.Store
	var engines []*engine.Engine
	for _, name := range []string{"a", "b", "c"} {
		all = append(all, keeperapi.Peer{ID: name, Inbox: 3, Copies: testmachine.Address(t)})
	}
	for i, p := range all {
		stores = append(stores, &engine.Store{Format: natsformat.Format{}, Node: p.ID, Dir: t.TempDir(), Copies: p.Copies})
		engines = append(engines, open(t, engine.Config{Node: p.ID, Listen: "127.0.0.1:0", Secret: []byte("secret"),
			Peers: slices.Concat(all[:i:i], all[i+1:]), Store: stores[i]}))
	}
	js, err := jetstream.New(conn(t, engines[0].Store))
	if err != nil {
		t.Fatal(err)
	}
	repeat := func(what string, request func(context.Context) error) {
		testwait.For(patience).Until(t, what, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return request(ctx) == nil
		})
	}
	repeat("the stream is created", func(ctx context.Context) error {
		_, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxBytes: 1 << 20, Replicas: 3})
		return err
	})
	end(t, engines[2]) // so that the first replica takes part in every commit
	for i := range count {
		repeat("a message is stored", func(ctx context.Context) error {
			_, err := js.Publish(ctx, "s", nil, jetstream.WithMsgID(string(rune('a'+i))))
			return err
		})
	}
	disk := &engine.Store{Format: natsformat.Format{}, Node: "a", Dir: t.TempDir()}
	testwait.For(patience).Until(t, "the running replica is copied", func() bool {
		return os.RemoveAll(disk.Dir) == nil && os.CopyFS(disk.Dir, os.DirFS(stores[0].Dir)) == nil
	})
	blocks, _ := filepath.Glob(filepath.Join(disk.Format.StreamsDir(filepath.Join(disk.Dir, "together")), "S", "msgs", "*"))
	for _, block := range blocks {
		if err := os.Truncate(block, 0); err != nil {
			t.Fatal(err)
		}
	}

	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	exported, err := disk.CopyStandalone(t.Context(), disk.Dir, t.TempDir(), log)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := disk.ContinueAlone(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range []*engine.Store{exported, disk} {
		js, err := jetstream.New(conn(t, open(t, engine.Config{Node: "a", Store: s}).Store))
		if err != nil {
			t.Fatal(err)
		}
		stream, err := js.Stream(t.Context(), "S")
		if err != nil {
			t.Fatal(err)
		}
		if info := stream.CachedInfo(); info.State.Msgs != count || info.State.LastSeq != count || info.Config.Replicas != 1 {
			t.Errorf("%+v with %d replicas, want %d messages and one replica", info.State, info.Config.Replicas, count)
		}
	}
}
