package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/pushfleet/pushfleet/internal/system/filelock"
)

const (
	walSegment    = 16 << 20 // bytes, allocated at once; holds the usual log with its trail
	logCache      = 512      // entries in memory, so that a follower that keeps up costs no reads
	snapshotsKept = 2        // a damaged one does not cost the state
)

// disk is everything durable of a member.
type disk struct {
	lock  *filelock.Lock
	log   *durableLog
	logs  raft.LogStore // log behind a cache
	snaps raft.SnapshotStore
}

// openDisk locks the directory and opens log and snapshots in it.
func openDisk(c Config) (*disk, error) {
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	lock, err := lockDir(c.Dir)
	if err != nil {
		return nil, err
	}
	d := &disk{lock: lock}
	err = d.open(c)
	if errors.Is(err, syscall.ENOSPC) {
		err = fmt.Errorf("%w; free some disk space", err)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Release())
	}
	return d, nil
}

func (d *disk) open(c Config) (err error) {
	if d.snaps, err = raft.NewFileSnapshotStoreWithLogger(c.Dir, snapshotsKept, hclogger(c.Log)); err != nil {
		return fmt.Errorf("snapshots: %w", err)
	}
	if err := migrateDir(c, d.snaps); err != nil {
		return err
	}
	if d.log, err = openLog(walDir(c.Dir), c, d.snaps); err != nil {
		return fmt.Errorf("open log in %s: %w", c.Dir, err)
	}
	d.logs, _ = raft.NewLogCache(logCache, d.log) // errs for a size below 1 only
	return nil
}

func (d *disk) close() error { return errors.Join(d.log.Close(), d.lock.Release()) }

func walDir(dir string) string { return filepath.Join(dir, "wal") }

// lockDir makes sure that one process uses the directory. The lock ends with
// the process.
func lockDir(dir string) (*filelock.Lock, error) {
	lock, err := filelock.Try(filepath.Join(dir, "LOCK"))
	if errors.Is(err, filelock.ErrHeld) {
		return nil, fmt.Errorf("state directory %s is in use by a running keeper; stop it first: %w", dir, err)
	} else if err != nil {
		return nil, fmt.Errorf("lock the state directory: %w", err)
	}
	return lock, nil
}
