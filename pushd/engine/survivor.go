package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// CopyStandalone copies a closed store or replica to the new directory dir, as a store with one replica. The copy
// may lack the newest messages and would use their positions again, so it must not serve clients.
func (s *Store) CopyStandalone(dir string) (*Store, error) {
	from := filepath.Join(s.Dir, dirAlone) // it has all messages until the growth to three replicas has finished
	if !exists(from) {
		from = filepath.Join(s.Dir, dirTogether)
	}
	if !exists(s.Format.StreamsDir(from)) {
		return nil, fmt.Errorf("%s has no replica of the store", s.Dir)
	}
	to := filepath.Join(dir, dirAlone)
	if err := os.CopyFS(s.Format.StreamsDir(to), os.DirFS(s.Format.StreamsDir(from))); err != nil {
		return nil, err
	}
	return &Store{Format: s.Format, Dir: dir, Sync: time.Minute}, s.Format.MakeStandalone(to)
}

// BeginAlone makes RunsAlone true for a closed store. It moves a replica aside, and deletes nothing.
func (s *Store) BeginAlone() error {
	replica := filepath.Join(s.Dir, dirTogether)
	if exists(replica) {
		if err := os.Rename(replica, fmt.Sprintf("%s.%d", replica, time.Now().UnixNano())); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(filepath.Join(s.Dir, dirAlone), 0o700); err != nil {
		return err
	}
	return syncAll(s.Dir)
}
