package engine

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/filelock"
)

// A server cannot be interrupted while it reads or writes its streams, but a node must stop in time. The node then
// abandons the work, which keeps a lock until it or the process ends. The next user of the directory waits for that lock.
const abandonedFile = "abandoned.lock"

// interruptGrace is how long interrupted work may take to end by itself.
const interruptGrace = 2 * time.Second

// interruptible runs work on the closed directory. It returns soon after ctx is done, even if work does not. s may be nil.
func (s *Store) interruptible(ctx context.Context, work func() error) error {
	if err := s.AwaitIdle(ctx); err != nil {
		return err
	}
	late, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace, cancel) })()
	return s.await(late, work)
}

// await runs work, and abandons it when ctx is done. s may be nil.
func (s *Store) await(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	if s == nil || s.Dir == "" {
		return ctx.Err()
	}
	if lock, err := filelock.Try(filepath.Join(s.Dir, abandonedFile)); err == nil {
		go func() { // ends with the work
			<-done
			_ = lock.Release() // nothing was written
		}()
	}
	return ctx.Err()
}

// AwaitIdle waits until no abandoned work uses the directory, in any process. s may be nil.
func (s *Store) AwaitIdle(ctx context.Context) error {
	for s != nil && s.Dir != "" && ctx.Err() == nil && exists(filepath.Join(s.Dir, abandonedFile)) {
		lock, err := filelock.Try(filepath.Join(s.Dir, abandonedFile))
		if err == nil {
			return lock.Release()
		}
		if !errors.Is(err, filelock.ErrHeld) {
			return err
		}
		time.Sleep(pollEvery)
	}
	return ctx.Err()
}
