package engine

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync/atomic"
)

// A server accepts no connection until it has opened its streams, and after a crash it reads every block for that.
// A Recovery does the slow part of a start beforehand, so that another engine can carry the node's links meanwhile.

// LargeStore is the size from which a store takes seconds to open.
const LargeStore = 256 << 20

// Recovery verifies a closed store, and rebuilds its indexes. The zero value is ready for one call of Run.
type Recovery struct {
	damage map[string]error
}

// Progress tells how far the opening of a store is. Its methods may be called from any goroutine.
type Progress struct{ phase atomic.Pointer[openingPhase] }

type openingPhase struct {
	name       string
	size, from uint64 // of the store or 0, and bytesRead at the start of the phase
}

// beginPhase updates Store.Progress.
func (s *Store) beginPhase(name string) {
	if s.Progress != nil {
		s.Progress.phase.Store(&openingPhase{name, s.Size(), bytesRead()})
	}
}

// Size returns the bytes in the blocks of the streams.
func (s *Store) Size() (size uint64) {
	dir, err := s.dirOf()
	if err != nil { // the start reports it
		return 0
	}
	for _, config := range s.Format.StreamConfigs(dir) {
		blocks, _ := s.Format.BlockSizes(dir, config.Name) // the start reports it
		size += totalSize(blocks)
	}
	return size
}

// Run has no time limit, but gives up when ctx is done. If it succeeds, pass the Recovery as Store.Recovered.
func (r *Recovery) Run(ctx context.Context, cfg Config) error {
	return cfg.Store.interruptible(ctx, func() error {
		in := &Integrity{files: filesOf(cfg)}
		dir, err := in.checkClosed(ctx)
		if err != nil {
			return err
		}
		r.damage = in.damage.list()
		in.index(dir, false)
		return nil
	})
}

// String describes the progress.
func (p *Progress) String() string {
	phase := p.phase.Load()
	if phase == nil {
		return "waiting for the previous process to close it"
	}
	return phase.String()
}

// String counts all bytes that the process has read, because the server reports no progress. A block may count twice.
func (p *openingPhase) String() string {
	text := fmt.Sprintf("%s, with %d MiB read so far", p.name, (bytesRead()-p.from)>>20)
	if p.size > 0 {
		text += fmt.Sprintf(" from a store of %d MiB", p.size>>20)
	}
	return text
}

func bytesRead() (n uint64) {
	text, _ := os.ReadFile("/proc/self/io") // without it, the figure stays 0
	_, _ = fmt.Fscanf(bytes.NewReader(text), "rchar: %d", &n)
	return n
}
