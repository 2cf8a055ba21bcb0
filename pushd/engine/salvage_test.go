package engine_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/engine"
)

func editFile(path string, edit func([]byte)) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	edit(data)
	return os.WriteFile(path, data, 0o600)
}

// overwrite fills a file from an offset to its end.
func overwrite(path string, from int, value byte) error {
	return editFile(path, func(data []byte) {
		for i := from; i < len(data); i++ {
			data[i] = value
		}
	})
}

// A regression can exhaust the machine's memory: investigate it under "ulimit -d 1500000".
func TestDamagedFilesAreSalvaged(t *testing.T) {
	t.Parallel()
	f := func(name string, wantRecords uint64, damage func(blocks []string) error) {
		for _, when := range []string{"stopped", "crashed"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				t.Parallel()
				s := newSoleStore(t, time.Hour)
				s.setLimits(64<<20, 3)
				if when == "stopped" {
					end(t, s.engine)
				} else {
					s.crashAfter(func() {})
				}
				s.must(damage(s.blocks()))
				s.start()
				stream, err := s.js.Stream(t.Context(), "S")
				s.must(err)
				readable := uint64(0)
				for seq := uint64(firstPosition); seq <= s.last; seq++ {
					if _, err := stream.GetMsg(t.Context(), seq); err == nil {
						readable++
					}
				}
				if readable != wantRecords {
					t.Errorf("%d records are readable, want %d", readable, wantRecords)
				}
				s.expectLoss(true)
				s.publish(4, 1)
				s.crashAfter(func() {})
				s.start()
				s.expectLoss(false) // no new one
			})
		}
	}
	inStream := func(blocks []string, name string) string { return filepath.Join(blocks[0], "../..", name) }
	f("middle zeroed", 6, func(b []string) error { return overwrite(b[1], 0, 0) })
	f("middle garbage", 6, func(b []string) error { return overwrite(b[1], 0, 0xff) })
	f("middle wrong position", 8, func(b []string) error { return editFile(b[1], func(data []byte) { data[9] ^= 1 }) })
	f("tail zeroed", 7, func(b []string) error { return overwrite(b[2], 15_000, 0) })
	f("tail garbage", 6, func(b []string) error { return overwrite(b[2], 0, 0xff) })
	f("all zeroed", 0, func(b []string) error {
		return errors.Join(overwrite(b[0], 0, 0), overwrite(b[1], 0, 0), overwrite(b[2], 0, 0))
	})
	f("stream deleted", 0, func(b []string) error { return os.RemoveAll(inStream(b, ".")) })
	f("configuration truncated", 9, func(b []string) error { return os.Truncate(inStream(b, "meta.inf"), 10) })
	f("configuration without checksum", 9, func(b []string) error { return os.Remove(inStream(b, "meta.sum")) })
	f("checkpoint truncated", 6, func(b []string) error {
		return errors.Join(os.Remove(b[1]), os.Truncate(inStream(b, "../../../../"+engine.CheckpointFile), 20))
	})
}

func TestLossIsRecordedInARecreatedStream(t *testing.T) {
	t.Parallel()
	s := newSoleStore(t, time.Hour)
	end(t, s.engine)
	s.must(os.Remove(filepath.Join(s.dir, "alone", engine.CheckpointFile)))
	s.must(os.Truncate(filepath.Join(s.blocks()[0], "../../meta.inf"), 10))
	s.start()
	_, err := s.js.CreateStream(t.Context(), s.stream.CachedInfo().Config)
	s.must(err)
	s.engine.Scrub()
	s.expectLoss(true)
}
