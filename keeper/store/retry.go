package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// retryingDisk stands between raft and the disk. raft 1.7.3 panics when it
// cannot save its term (setCurrentTerm) and when it cannot read a committed entry
// that it has to execute (processLogs); a full disk would thus end the process,
// and a gateway with it. Here such an error is not returned: it is tried again
// until the disk does as it is told or the member closes. Meanwhile the member is
// deaf, so that the others do not take it for a leader that lives.
//
// All other errors of the disk raft survives: after one of StoreLogs a leader
// steps down and a follower refuses, and one of a snapshot is logged. A read
// that says that the entry is not there is passed on, since raft asks for such
// entries and takes a snapshot instead.
type retryingDisk struct {
	raft.LogStore
	raft.StableStore                 // raft refuses a vote when it cannot read
	ctx              context.Context // ends with the store
	pause            time.Duration   // between attempts at first, to 8×
	log              *slog.Logger
	deafen           func(bool)
	aside            time.Duration             // as long as the others take to elect a leader
	startMax         time.Duration             // raft's start waits this long for the disk
	raft             atomic.Pointer[raft.Raft] // nil while raft starts

	mu      sync.Mutex
	waiting int   // goroutines that wait for the disk
	last    error // of the disk; nil when nobody waits
}

var _ raft.MonotonicLogStore = (*retryingDisk)(nil)

// IsMonotonic tells raft that the log must not have holes.
func (r *retryingDisk) IsMonotonic() bool { return true }

// StoreLogs takes a leader that cannot write out of the cluster until another one
// leads: it steps down, and would often be the first to ask for votes again.
func (r *retryingDisk) StoreLogs(logs []*raft.Log) error {
	err := r.LogStore.StoreLogs(logs)
	if running := r.raft.Load(); err != nil && running != nil && running.State() == raft.Leader {
		r.note(1, err)
		time.AfterFunc(r.aside, func() { r.note(-1, nil) })
	}
	return err
}

// Set returns when the value is saved.
func (r *retryingDisk) Set(key, val []byte) error {
	r.insist(func() error { return r.StableStore.Set(key, val) })
	return nil
}

// SetUint64 returns when the value is saved.
func (r *retryingDisk) SetUint64(key []byte, val uint64) error {
	r.insist(func() error { return r.StableStore.SetUint64(key, val) })
	return nil
}

// GetLog insists on entries that raft has not handed to the machine yet. The
// others it reads for members that lag, and does without.
func (r *retryingDisk) GetLog(index uint64, l *raft.Log) (err error) {
	r.insist(func() error {
		err = r.LogStore.GetLog(index, l)
		if running := r.raft.Load(); errors.Is(err, raft.ErrLogNotFound) || running != nil && index <= running.AppliedIndex() {
			return nil
		}
		return err
	})
	return err
}

// insist returns when f has succeeded. When the store closes before, or raft does
// not start for too long, it ends the goroutine: raft would panic after a return,
// and its goroutines give back by defer all that others wait for.
func (r *retryingDisk) insist(f func() error) {
	err := f()
	if err == nil {
		return
	}
	r.note(1, err)
	began := time.Now()
	for retries := 0; err != nil; retries++ {
		select {
		case <-time.After(backoff.Delay(retries, r.pause, 8*r.pause)):
		case <-r.ctx.Done():
			runtime.Goexit()
		}
		if err = f(); err != nil {
			r.note(0, err)
			if r.raft.Load() == nil && time.Since(began) > r.startMax {
				runtime.Goexit()
			}
		}
	}
	r.note(-1, nil)
}

// note counts who waits and says when the first begins and the last ends.
func (r *retryingDisk) note(change int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting += change
	if err != nil || r.waiting == 0 {
		r.last = err
	}
	switch {
	case change == 1 && r.waiting == 1:
		r.log.Error("disk error; this member is offline until its disk works again: free some disk space or replace the disk", "err", err)
		r.deafen(true)
	case change == -1 && r.waiting == 0:
		r.log.Info("the member has recovered from a disk error")
		r.deafen(false)
	}
}

// trouble is what somebody waits for, nil if nobody does.
func (r *retryingDisk) trouble() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// start makes a raft whose first reads and writes may fail too: insist gives them
// up after a time.
func (r *retryingDisk) start(newRaft func() (*raft.Raft, error)) (made *raft.Raft, err error) {
	done := make(chan struct{})
	go func() { // ends with newRaft, or by insist
		defer close(done)
		defer func() {
			if said := recover(); said != nil { // an entry is missing: the log is damaged
				err = fmt.Errorf("%v", said)
			}
		}()
		made, err = newRaft()
	}()
	<-done
	if why := r.trouble(); made == nil && err == nil {
		return nil, fmt.Errorf("%w; free some disk space or replace the disk", why)
	}
	r.raft.Store(made)
	return made, err
}
