//go:build integration

package engine_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

func TestStoreThatWasStoppedWithThePortableConfigurationKeepsItsMessages(t *testing.T) {
	t.Parallel()
	testPortable(t, func(*engine.Store, string) {})
}

// The migration writes two files. A directory in place of one of them stops it at that point, as a crash would.
func TestInterruptedMigrationKeepsTheMessages(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"meta.sum", "meta.inf"} {
		testPortable(t, func(store *engine.Store, stream string) {
			file := filepath.Join(stream, name)
			interrupted := *store
			interrupted.Format = interruptedFormat{file: file}
			if err := engine.Migrate(&interrupted); err == nil {
				t.Fatalf("the migration has written %s", name)
			}
		})
	}
}

// interruptedFormat cannot replace one file of a stream's configuration.
type interruptedFormat struct {
	natsformat.Format
	file string
}

func (f interruptedFormat) RestoreConfig(root, stream string, text []byte) error {
	if err := errors.Join(os.Rename(f.file, f.file+".kept"), os.MkdirAll(filepath.Join(f.file, "obstacle"), 0o700)); err != nil {
		panic(err)
	}
	failure := f.Format.RestoreConfig(root, stream, text)
	if err := errors.Join(os.RemoveAll(f.file), os.Rename(f.file+".kept", f.file)); err != nil {
		panic(err)
	}
	return failure
}

// testPortable opens a store as release 0.8.0 leaves it. before gets the closed store, and the directory of its stream.
func testPortable(t *testing.T, before func(store *engine.Store, stream string)) {
	s := newSoleStore(t, 0)
	end(t, s.engine)
	files, _ := filepath.Glob(filepath.Join(s.dir, "*/jetstream/*/streams/S/meta.inf"))
	if len(files) != 1 {
		t.Fatalf("the stream's configuration is in %q", files)
	}
	text, err := os.ReadFile(files[0])
	s.must(err)
	folder, _, _ := strings.Cut(files[0], "/jetstream/")
	s.must(natsformat.Format{}.RestoreConfig(folder, "S", bytes.Replace(text, []byte(`"max_msgs_per_subject":3`), []byte(`"max_msgs_per_subject":1`), 1)))
	if changed, _ := os.ReadFile(files[0]); bytes.Equal(changed, text) {
		t.Fatalf("the configuration has not changed: %s", text)
	}

	store := engine.Store{Format: natsformat.Format{}, Dir: s.dir, Max: 1 << 30, Sync: time.Minute, Portable: func(c jetstream.StreamConfig) jetstream.StreamConfig {
		c.MaxMsgsPerSubject = 1
		return c
	}}
	before(&store, filepath.Dir(files[0]))
	s.engine = open(t, engine.Config{Node: "a", Store: &store})
	js, _ := jetstream.New(conn(t, s.engine.Store))
	stream, err := js.Stream(t.Context(), "S")
	s.must(err)
	if info := stream.CachedInfo(); info.Config.MaxMsgsPerSubject != 3 || info.State.Msgs != 9 || engine.Losses(info).IsDamaged() {
		t.Errorf("got %+v, want the limit 3, 9 records and no damage", info)
	}
}
