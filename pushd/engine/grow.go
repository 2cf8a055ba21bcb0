package engine

import (
	"os"
	"path/filepath"
)

// RunsAlone reports whether a store that is meant to have three replicas must run with one for now. onlyHost says
// that no other host can hold the fleet's messages, so that a new store may be created.
func (s *Store) RunsAlone(onlyHost bool) bool {
	if exists(filepath.Join(s.Dir, dirTogether)) {
		return onlyHost && s.isSoleReplica()
	}
	return onlyHost || exists(filepath.Join(s.Dir, dirAlone)) || exists(filepath.Join(s.Dir, fileCreated))
}

// BeginGrowth makes RunsAlone false, also after a power failure.
func (s *Store) BeginGrowth() error {
	if err := os.MkdirAll(filepath.Join(s.Dir, dirTogether), 0o700); err != nil {
		return err
	}
	return syncAll(s.Dir)
}
