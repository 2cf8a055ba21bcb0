//go:build integration

package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

const filled = 20

// fill creates the stream S with the messages message-00 and so on, every other one with a header.
func fill(t *testing.T, e *engine.Engine, replicas int, maxBytes int64) {
	t.Helper()
	js, err := jetstream.New(conn(t, e.Store))
	if err != nil {
		t.Fatal(err)
	}
	try := func(what string, f func(context.Context) error) {
		until(t, what, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return f(ctx) == nil
		})
	}
	try("there is a stream", func(ctx context.Context) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: replicas, MaxBytes: maxBytes, FirstSeq: 1000})
		return err
	})
	for i := range filled {
		m := &nats.Msg{Subject: "s", Data: fmt.Appendf(nil, "message-%02d", i)}
		if i%2 == 0 {
			m.Header = nats.Header{nats.MsgIdHdr: {string(m.Data)}}
		}
		try("a message is stored", func(ctx context.Context) error { _, err := js.PublishMsg(ctx, m); return err })
	}
}

// block returns the path and content of the stream's first block in a store folder.
func block(dir string) (string, []byte) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*", "jetstream", "$G", "streams", "S", "msgs", "*.blk"))
	if len(paths) == 0 {
		return "", nil
	}
	b, _ := os.ReadFile(paths[0])
	return paths[0], b
}

func complete(dir string) func() bool {
	return func() bool {
		_, b := block(dir)
		for i := range filled {
			if !bytes.Contains(b, fmt.Appendf(nil, "message-%02d", i)) {
				return false
			}
		}
		return true
	}
}

func flipBit(t *testing.T, dir string) {
	t.Helper()
	path, b := block(dir)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	at := bytes.Index(b, []byte("message-05"))
	if _, err := f.WriteAt([]byte{b[at] ^ 1}, int64(at)); err != nil {
		t.Fatal(err)
	}
}

// filledReplicas starts three replicas of the stream of fill. start replaces an engine that has ended.
func filledReplicas(t *testing.T) (engines []*engine.Engine, dirs []string, start func(int)) {
	var all []keeperapi.Peer
	for _, id := range []string{"a", "b", "c"} {
		all, dirs = append(all, keeperapi.Peer{ID: id, Inbox: 3, Copies: testmachine.Address(t)}), append(dirs, t.TempDir())
	}
	engines = make([]*engine.Engine, 3)
	others := func(i int) []keeperapi.Peer { return slices.Concat(all[:i:i], all[i+1:]) }
	start = func(i int) {
		engines[i] = open(t, engine.Config{Node: all[i].ID, Listen: "127.0.0.1:0", Secret: []byte("secret"), Peers: others(i),
			Store: &engine.Store{Format: natsformat.Format{}, Dir: dirs[i], Max: 1 << 30, Copies: all[i].Copies, Sync: time.Second}})
		all[i].Address = engines[i].Addr()
		for k, e := range engines {
			if e != nil {
				e.SetPeers(others(k))
			}
		}
	}
	for i := range all {
		start(i)
	}
	fill(t, engines[0], 3, 16<<20)
	for _, dir := range dirs {
		until(t, "each replica has all messages", complete(dir))
	}
	return engines, dirs, start
}

func TestShortenedReplicaIsDamaged(t *testing.T) {
	t.Parallel()
	engines, dirs, start := filledReplicas(t)
	for _, e := range engines {
		end(t, e)
	}
	truncated, data := block(dirs[0])
	deleted, _ := block(dirs[1])
	if err := errors.Join(os.Truncate(truncated, int64(len(data)/2)), os.Remove(deleted)); err != nil {
		t.Fatal(err)
	}
	for i, damaged := range []bool{true, true, false} {
		start(i)
		if err := engines[i].Damage(); damaged != (err != nil) {
			t.Errorf("replica %d: %v", i, err)
		}
	}
}

func TestDamageThatAnotherReplicaCopiesIsRecorded(t *testing.T) {
	t.Parallel()
	engines, dirs, start := filledReplicas(t)
	end(t, engines[2])
	ask := func(f func(context.Context, jetstream.JetStream) bool) func() bool {
		js, err := jetstream.New(conn(t, engines[0].Store))
		if err != nil {
			t.Fatal(err)
		}
		return func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return f(ctx, js)
		}
	}
	for _, text := range []string{"missed-one", "missed-two"} {
		until(t, "a message is stored without c", ask(func(ctx context.Context, js jetstream.JetStream) bool {
			_, err := js.Publish(ctx, "s", []byte(text), jetstream.WithMsgID(text))
			return err == nil
		}))
	}
	until(t, "a has both messages", func() bool { _, data := block(dirs[0]); return bytes.Contains(data, []byte("missed-two")) })
	end(t, engines[0])
	end(t, engines[1])
	path, _ := block(dirs[0])
	if err := editFile(path, func(data []byte) { data[bytes.LastIndex(data, []byte("missed-one"))] ^= 1 }); err != nil {
		t.Fatal(err)
	}
	start(0)
	start(2)
	until(t, "the stream has a record of the loss", ask(func(ctx context.Context, js jetstream.JetStream) bool {
		if engines[0].CanBeRebuilt(t.Context()) {
			t.Fatal("a would be rebuilt while b is down")
		}
		s, err := js.Stream(ctx, "S")
		return err == nil && engine.Losses(s.CachedInfo()).IsDamaged()
	}))
}

func TestOnlyOneDamagedReplicaCanBeRebuiltAtATime(t *testing.T) {
	t.Parallel()
	engines, dirs, start := filledReplicas(t)
	canBeRebuilt := func(i int) func() bool {
		return func() bool { return engines[i].CanBeRebuilt(t.Context()) }
	}

	end(t, engines[2])
	flipBit(t, dirs[2])
	start(2)
	if n := engines[2].Figures().Damaged; n != 1 {
		t.Fatalf("c has counted %d damaged streams", n)
	}
	until(t, "c can be rebuilt", canBeRebuilt(2))

	path, _ := block(dirs[0]) // a position, while the replica runs
	err := editFile(path, func(data []byte) { data[bytes.Index(data, []byte("smessage-05"))-13] ^= 0x40 })
	if err != nil {
		t.Fatal(err)
	}
	engines[0].Scrub()
	if _, data := block(dirs[0]); bytes.Contains(data, []byte("message-05")) {
		t.Error("the server can still load the damaged record")
	}
	until(t, "a can be rebuilt", func() bool {
		if canBeRebuilt(1)() || canBeRebuilt(2)() {
			t.Fatal("the whole replica, or the second damaged one, would give up its data")
		}
		return canBeRebuilt(0)()
	})

	end(t, engines[1])
	until(t, "a is needed", func() bool { return !canBeRebuilt(0)() })
}

func TestDamageOfASingleCopyIsReported(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: dir, Max: 1 << 30, Sync: time.Second}}
	e := open(t, cfg)
	fill(t, e, 1, 16<<20)
	if e.Scrub(); e.Damage() != nil {
		t.Fatalf("an intact store: %v", e.Damage())
	}
	end(t, e)
	flipBit(t, dir)
	if e = open(t, cfg); e.Damage() == nil || e.Figures().Damaged != 1 {
		t.Errorf("a single copy with a flipped bit: %v, %+v", e.Damage(), e.Figures())
	}
}

func TestStreamsChangeAfterRestartWithLessDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	e := open(t, engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: dir, Max: 8 << 30, Sync: time.Second}})
	fill(t, e, 1, 4<<30)
	end(t, e)
	e = open(t, engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: dir, Max: 1 << 30, Sync: time.Second}})
	js, err := jetstream.New(conn(t, e.Store))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "T"}); err != nil {
		t.Error("a new stream:", err)
	}
	s, err := js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxBytes: 2 << 30, FirstSeq: 1000})
	if err != nil || s.CachedInfo().State.Msgs != filled {
		t.Error("a lower limit:", err)
	}
}

func TestReplicaWhoseStreamDoesNotOpenIsDamaged(t *testing.T) {
	t.Parallel()
	engines, dirs, start := filledReplicas(t)
	end(t, engines[2])
	snapshots, _ := filepath.Glob(filepath.Join(dirs[2], "*", "jetstream", "$SYS", "_js_", "S-*", "snapshots", "*"))
	for _, path := range snapshots {
		if err := os.Truncate(path, 0); err != nil {
			t.Fatal(err)
		}
	}
	start(2)
	until(t, "the replica can be rebuilt", func() bool { return engines[2].CanBeRebuilt(t.Context()) })
	if err := errors.Join(engines[0].Damage(), engines[1].Damage()); err != nil || !errors.Is(engines[2].Damage(), engine.ErrUnreadable) {
		t.Errorf("the damage is %v, and that of the others %v", engines[2].Damage(), err)
	}
}
