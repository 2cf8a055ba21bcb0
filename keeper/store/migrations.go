package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/hashicorp/raft-wal/migrate"
	"go.etcd.io/bbolt"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// migrateDir brings the locked state directory of any release into the current format, before the log opens. Add a
// further step after the existing ones. Each runs at every opening, and must continue after a crash.
func migrateDir(c Config, snaps raft.SnapshotStore) error {
	if err := takeOverBolt(c, snaps); err != nil {
		return fmt.Errorf("convert the log in %s: %w", c.Dir, err)
	}
	return nil
}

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
