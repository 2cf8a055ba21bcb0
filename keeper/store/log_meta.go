package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// checkMeta returns an error for a damaged file of terms and votes, on which raft-wal would end the process.
// The file cannot be made anew, because the member could then vote twice in one term.
func checkMeta(dir string) error {
	path := filepath.Join(dir, metadb.FileName)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist): // raft-wal makes it
		return nil
	case err != nil:
		return err
	case info.Size() == 0:
		err = errors.New("it is empty")
	default:
		err = readMeta(path)
	}
	if _, system := errors.AsType[*os.PathError](err); err == nil || system || errors.Is(err, bolterrors.ErrTimeout) {
		return err
	}
	return fmt.Errorf("%s is damaged: %w; move this keeper's state directory aside, and let the keeper join again or restore a backup", path, err)
}

// readMeta reads the whole file. bbolt panics on a damaged page, and faults on a page past the end of the file.
func readMeta(path string) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		for _, name := range []string{metadb.MetaBucket, metadb.StableBucket} {
			bucket := tx.Bucket([]byte(name))
			if bucket == nil {
				return fmt.Errorf("it lacks the bucket %q", name)
			}
			if err := bucket.ForEach(func(_, _ []byte) error { return nil }); err != nil {
				return err
			}
		}
		return nil
	})
}
