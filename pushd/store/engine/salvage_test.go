//go:build integration

package engine_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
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

// limitHeap ends the process before a server that has loaded a damaged block can exhaust the machine's memory.
func limitHeap(t *testing.T) {
	runtime.GC() // an earlier test leaves that much garbage
	go func() {  // ends with the test
		heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		for t.Context().Err() == nil {
			metrics.Read(heap)
			if heap[0].Value.Uint64() > 1<<30 {
				panic("the heap has grown beyond 1 GiB")
			}
			time.Sleep(20 * time.Millisecond)
		}
	}()
}

func (s *soleStore) expectReadable(want uint64) {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), "S")
	s.must(err)
	readable := uint64(0)
	for seq := uint64(firstPosition); seq <= s.last; seq++ {
		if _, err := stream.GetMsg(s.t.Context(), seq); err == nil {
			readable++
		}
	}
	if readable != want {
		s.t.Errorf("%d records are readable, want %d", readable, want)
	}
}

func TestDamageInARunningStoreDoesNotExhaustTheMemory(t *testing.T) {
	t.Parallel()
	limitHeap(t)
	f := func(name string, verifyFirst bool, wantRecords uint64, damage func(block string) error) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSoleStore(t, time.Hour)
			s.setLimits(64<<20, 3)
			s.restartWithEmptyCache()
			s.must(damage(s.blocks()[1]))
			if verifyFirst {
				s.engine.Scrub()
			}
			s.expectReadable(wantRecords)
			if !verifyFirst {
				s.engine.Scrub()
			}
			s.expectLoss(true)
			s.publish(4, 1)
		})
	}
	flip := func(record, offset int) func(string) error {
		return func(block string) error {
			return editFile(block, func(data []byte) { data[len(data)/3*record+offset] ^= 0x40 })
		}
	}
	const length, position = 3, 9 // high bytes of these fields
	f("first length, read at once", false, 6, flip(0, length))
	f("second length, read at once", false, 7, flip(1, length))
	f("first length", true, 6, flip(0, length))
	f("first position", true, 8, flip(0, position))
	f("second position", true, 8, flip(1, position))
	f("cut in the first header", true, 6, func(block string) error { return os.Truncate(block, 10) })
}

func TestDamagedFilesAreSalvaged(t *testing.T) {
	t.Parallel()
	limitHeap(t)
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
				s.expectReadable(wantRecords)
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
	f("middle wrong length", 6, func(b []string) error { return editFile(b[1], func(data []byte) { data[3] ^= 0x40 }) })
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
