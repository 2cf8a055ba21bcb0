//go:build integration

package engine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
)

// firstPosition is as large as a real position, which is a time in microseconds.
const firstPosition = 1 << 50

// soleStore is a store without replicas whose stream S starts with three blocks of three records.
// The records of block n have the subject s.n.
type soleStore struct {
	t      *testing.T
	dir    string
	engine *engine.Engine
	js     jetstream.JetStream
	stream jetstream.Stream
	last   uint64
}

func newSoleStore(t *testing.T, maxAge time.Duration) *soleStore {
	s := &soleStore{t: t, dir: t.TempDir()}
	s.start()
	// The size at the creation determines the size of the blocks.
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, MaxBytes: 120_000, MaxMsgsPerSubject: 3, MaxAge: maxAge, FirstSeq: firstPosition,
		Duplicates: 100 * time.Millisecond}
	var err error
	s.stream, err = s.js.CreateStream(t.Context(), config)
	s.must(err)
	for i := range 9 {
		s.publish(1+i/3, 10_000)
	}
	return s
}

func (s *soleStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *soleStore) start() {
	s.engine = open(s.t, engine.Config{Node: "a", Store: &engine.Store{Format: natsformat.Format{}, Dir: s.dir, Max: 1 << 30, Sync: time.Minute}})
	s.js, _ = jetstream.New(conn(s.t, s.engine.Store))
}

func (s *soleStore) publish(subject, size int) {
	ack, err := s.js.Publish(s.t.Context(), fmt.Sprint("s.", subject), make([]byte, size))
	s.must(err)
	if ack.Sequence <= s.last {
		s.t.Errorf("position %d was used again, after %d", ack.Sequence, s.last)
	}
	s.last = ack.Sequence
}

func (s *soleStore) setLimits(bytes, perSubject int64) {
	config := s.stream.CachedInfo().Config
	config.MaxBytes = bytes
	config.MaxMsgsPerSubject = perSubject
	_, err := s.js.UpdateStream(s.t.Context(), config)
	s.must(err)
}

func (s *soleStore) blocks() []string {
	paths, _ := filepath.Glob(filepath.Join(s.dir, "alone/jetstream/$G/streams/S/msgs/*.blk"))
	if len(paths) != 3 {
		s.t.Fatalf("blocks: %q", paths)
	}
	return paths
}

// crashAfter leaves the files as if the process was killed after change, and before its next checkpoint.
func (s *soleStore) crashAfter(change func()) {
	s.engine.SaveCheckpoint()
	path := filepath.Join(s.dir, "alone", engine.CheckpointFile)
	text, err := os.ReadFile(path)
	s.must(err)
	change()
	end(s.t, s.engine)
	s.must(os.WriteFile(path, text, 0o600))
	s.must(natsformat.Format{}.RemoveIndex(filepath.Dir(path), "S"))
}

func (s *soleStore) restartWithEmptyCache() {
	until(s.t, "a start reads no records for deduplication", func() bool {
		info, err := s.stream.Info(s.t.Context())
		return err == nil && time.Since(info.State.LastTime) > info.Config.Duplicates
	})
	end(s.t, s.engine)
	s.start()
	s.engine.SaveCheckpoint()
}

func (s *soleStore) expectLoss(want bool) {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), "S")
	s.must(err)
	before := engine.Losses(stream.CachedInfo()).Lost().Before
	if (before > s.last) != want || (s.engine.Damage() != nil) != want {
		s.t.Errorf("lost before %d of %d; damage: %v", before, s.last, s.engine.Damage())
	}
}

func TestMissingRecordsAreALoss(t *testing.T) {
	t.Parallel()
	f := func(name string, damage func(blocks []string) error) {
		for _, when := range []string{"stopped", "crashed", "running"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				t.Parallel()
				s := newSoleStore(t, time.Hour)
				s.setLimits(64<<20, 3)
				switch when {
				case "stopped":
					end(t, s.engine)
				case "crashed":
					s.crashAfter(func() {})
				}
				s.must(damage(s.blocks()))
				if when == "running" {
					s.engine.Scrub()
					s.expectLoss(true)
					return
				}
				s.start()
				s.expectLoss(true)
				s.publish(4, 1)
				s.crashAfter(func() {})
				s.start()
				s.expectLoss(false) // no new one
			})
		}
	}
	f("last truncated", func(b []string) error { return os.Truncate(b[2], 15_000) })
	f("last emptied", func(b []string) error { return os.Truncate(b[2], 0) })
	f("middle truncated", func(b []string) error { return os.Truncate(b[1], 15_000) })
	f("middle deleted", func(b []string) error { return os.Remove(b[1]) })
	f("first deleted", func(b []string) error { return os.Remove(b[0]) })
	f("all deleted", func(b []string) error { return os.RemoveAll(filepath.Dir(b[0])) })
}

func TestReadOfAMissingBlockIsALoss(t *testing.T) {
	t.Parallel()
	f := func(damage func(path string) error) {
		s := newSoleStore(t, 0)
		s.restartWithEmptyCache()
		s.must(damage(s.blocks()[1]))
		until(t, "the server has dropped the block", func() bool {
			stream, err := s.js.Stream(t.Context(), "S")
			s.must(err)
			_, _ = stream.GetMsg(t.Context(), firstPosition+4)
			return stream.CachedInfo().State.Msgs == 6
		})
		s.engine.SaveCheckpoint()
		s.engine.Scrub()
		s.expectLoss(true)
	}
	f(os.Remove)
	f(func(path string) error { return overwrite(path, 0, 0) })
	f(func(path string) error { return os.Truncate(path, 0) })
}

func TestDeletionsBeforeACrashAreNoLoss(t *testing.T) {
	t.Parallel()
	f := func(name string, maxAge time.Duration, change func(*soleStore)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSoleStore(t, maxAge)
			s.crashAfter(func() {
				change(s)
				s.engine.SaveCheckpoint()
				s.engine.Scrub()
				s.expectLoss(false)
			})
			s.start()
			s.expectLoss(false)
			s.publish(4, 1)
		})
	}
	purge := func(option jetstream.StreamPurgeOpt) func(*soleStore) {
		return func(s *soleStore) {
			s.must(s.stream.Purge(s.t.Context(), option))
			until(s.t, "the purge is noted", func() bool {
				_, err := os.Stat(filepath.Join(s.dir, "alone", "purged.S"))
				return err == nil
			})
		}
	}
	f("none", 0, func(s *soleStore) { s.publish(4, 1) })
	f("size limit", 0, func(s *soleStore) { s.publish(4, 80_000) })
	f("lowered limits", 0, func(s *soleStore) { s.setLimits(50_000, 1) })
	f("count limit", 0, func(s *soleStore) {
		for range 3 {
			s.publish(2, 1)
		}
	})
	f("age limit", 300*time.Millisecond, func(s *soleStore) {
		until(s.t, "all records have expired", func() bool {
			info, err := s.stream.Info(s.t.Context())
			return err == nil && info.State.Msgs == 0
		})
	})
	f("erasure in the middle", 0, purge(jetstream.WithPurgeSubject("s.2")))
	f("erasure at the end", 0, purge(jetstream.WithPurgeSubject("s.3")))
	f("restore", 0, purge(jetstream.WithPurgeSequence(firstPosition+7)))
}
