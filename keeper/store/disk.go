package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/hashicorp/raft-wal/migrate"
	"go.etcd.io/bbolt"

	"github.com/pushfleet/pushfleet/internal/system/durable"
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
	if err := takeOverBolt(c, d.snaps); err != nil {
		return fmt.Errorf("convert the log in %s: %w", c.Dir, err)
	}
	if d.log, err = openLog(walDir(c.Dir), c, d.snaps); err != nil {
		return fmt.Errorf("open log in %s: %w", c.Dir, err)
	}
	d.logs, _ = raft.NewLogCache(logCache, d.log) // errs for a size below 1 only
	return nil
}

func (d *disk) close() error { return errors.Join(d.log.Close(), d.lock.Release()) }

func walDir(dir string) string { return filepath.Join(dir, "wal") }

// takeOverBolt copies a log of the kind "bolt", which release 0.1.0 could write
// instead. The old file goes last, so that a crash only means to begin again.
func takeOverBolt(c Config, snaps raft.SnapshotStore) error {
	file, copied := filepath.Join(c.Dir, "log.bolt"), walDir(c.Dir)+".new"
	if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(copied), os.RemoveAll(walDir(c.Dir))); err != nil {
		return err
	}
	from, err := boltdb.New(boltdb.Options{Path: file, BoltOptions: &bbolt.Options{Timeout: time.Second}})
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := openLog(copied, c, snaps)
	if err != nil {
		return err
	}
	if err := errors.Join(copyLog(to, from), to.Close()); err != nil {
		return err
	}
	if err := errors.Join(os.Rename(copied, walDir(c.Dir)), durable.SyncDir(c.Dir)); err != nil {
		return err
	}
	c.Log.Info("converted the log from its former format", "file", file)
	return errors.Join(os.Remove(file), durable.SyncDir(c.Dir))
}

func copyLog(to *durableLog, from *boltdb.BoltStore) error {
	for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} { // all that raft saves
		val, err := from.Get([]byte(key))
		if errors.Is(err, boltdb.ErrKeyNotFound) {
			continue
		}
		if err == nil && key != "LastVoteCand" {
			var n uint64
			if n, err = from.GetUint64([]byte(key)); err == nil {
				err = to.SetUint64([]byte(key), n)
			}
		} else if err == nil {
			err = to.Set([]byte(key), val)
		}
		if err != nil {
			return err
		}
	}
	if last, err := from.LastIndex(); err != nil || last == 0 {
		return err
	}
	return migrate.CopyLogs(context.Background(), to, from, 1<<20, nil)
}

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
