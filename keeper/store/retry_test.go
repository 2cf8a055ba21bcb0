package store

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// brokenLog refuses to read some entries.
type brokenLog struct {
	raft.LogStore
	mu   sync.Mutex
	errs []error // of the next reads; then nil
}

func (b *brokenLog) GetLog(index uint64, l *raft.Log) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.errs) == 0 {
		l.Index = index
		return nil
	}
	err := b.errs[0]
	b.errs = b.errs[1:]
	return err
}

// TestEntryThatCannotBeRead is waited for, said once, and ends the goroutine
// when the member closes.
func TestEntryThatCannotBeRead(t *testing.T) {
	t.Parallel()
	f := func(end bool, want error, errs ...error) {
		t.Helper()
		var log strings.Builder
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if end {
			cancel()
		}
		heard := 0
		p := &retryingDisk{
			LogStore: &brokenLog{errs: errs}, ctx: ctx, pause: time.Millisecond, startMax: time.Hour, log: slog.New(slog.NewTextHandler(&log, nil)), deafen: func(bool) { heard++ },
		}
		returned := false
		done := make(chan struct{})
		go func() {
			defer close(done)
			var l raft.Log
			if err := p.GetLog(7, &l); !errors.Is(err, want) || err == nil && l.Index != 7 {
				t.Errorf("%v: read %d, %v; want %v", errs, l.Index, err, want)
			}
			returned = true
		}()
		<-done
		waits := len(errs) > 0 && !errors.Is(errs[0], raft.ErrLogNotFound)
		if returned == (end && waits) {
			t.Errorf("%v: returned %t", errs, returned)
		}
		if said := strings.Count(log.String(), "disk error; this member is offline"); said != map[bool]int{true: 1}[waits] {
			t.Errorf("%v: said %d times", errs, said)
		}
		if back := strings.Count(log.String(), "recovered from a disk error"); back != map[bool]int{true: 1}[waits && !end] || heard != back+map[bool]int{true: 1}[waits] {
			t.Errorf("%v: back %d times, heard of %d changes", errs, back, heard)
		}
	}
	f(false, nil)
	f(false, nil, syscall.EIO, syscall.EIO, syscall.EIO)
	f(false, raft.ErrLogNotFound, raft.ErrLogNotFound)
	f(false, raft.ErrLogNotFound, syscall.EIO, raft.ErrLogNotFound)
	f(true, nil, syscall.EIO)
	f(true, raft.ErrLogNotFound, raft.ErrLogNotFound)
}
