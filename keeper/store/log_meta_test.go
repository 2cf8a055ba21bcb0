package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft-wal/metadb"
	"go.etcd.io/bbolt"
)

func TestDamagedMetaFileIsAnError(t *testing.T) {
	t.Parallel()
	f := func(name string, damage func(path string, data []byte) error) {
		t.Helper()
		dir := t.TempDir()
		d := openPower(t, newPowerFS(1), dir)
		config := d.log.config
		d.close()
		path := filepath.Join(walDir(dir), metadb.FileName)
		data, err := os.ReadFile(path)
		if err == nil {
			err = damage(path, data)
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // an embedded keeper tries again
			if _, err := openDisk(config); err == nil || !strings.Contains(err.Error(), path+" is damaged") {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	page := os.Getpagesize()
	f("empty", func(path string, _ []byte) error { return os.Truncate(path, 0) })
	f("cut off", func(path string, _ []byte) error { return os.Truncate(path, int64(2*page)) })
	f("zeroed", func(path string, data []byte) error {
		clear(data[2*page:])
		return os.WriteFile(path, data, 0o600)
	})
	f("initialized by an earlier release after it was emptied", func(path string, _ []byte) error {
		_ = os.Remove(path)
		db, err := bbolt.Open(path, 0o600, nil)
		if err != nil {
			return err
		}
		return db.Close()
	})
}
