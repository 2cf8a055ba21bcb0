// Package setaside owns the directory in which a host keeps data that it no longer uses, so that an erasure finds it all.
package setaside

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/durable"
)

// Dir is the name of that directory in a state directory.
const Dir = "aside"

// Reason says why pushctl has set data aside.
type Reason string

const (
	Recovered Reason = "recovered" // the replica from before pushctl recover, and its export
	Replaced  Reason = "replaced"  // the whole state of a host that has started anew
)

// Name returns the name for data that was set aside at a time.
func (r Reason) Name(at time.Time) string {
	return string(r) + at.UTC().Format("-20060102T150405Z")
}

// Holds reports whether an entry of a state directory holds data that was set aside. Releases up to 0.6.0 had no Dir.
func Holds(entry string) bool {
	return entry == Dir || strings.HasPrefix(entry, string(Recovered)+"-") || strings.HasPrefix(entry, string(Replaced)+"-")
}

// Move sets a folder of the store aside, and returns its new path. If the store has a file system of its own, the folder
// stays there under its new name, as in releases up to 0.6.0.
func Move(stateDir, folder string, now time.Time) (string, error) {
	renamed := fmt.Sprintf("%s.%d", folder, now.UnixNano())
	to := filepath.Join(stateDir, Dir, filepath.Base(renamed))
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return "", err
	}
	err := os.Rename(folder, to)
	if errors.Is(err, syscall.EXDEV) {
		to = renamed
		err = os.Rename(folder, to)
	}
	if err != nil {
		return "", err
	}
	return to, errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(stateDir), durable.SyncDir(filepath.Dir(folder)))
}

// List returns the paths of the copies that were set aside in a state directory. It does not look inside them, because
// they can belong to root.
func List(stateDir string) (paths []string, err error) {
	for _, dir := range []string{filepath.Join(stateDir, Dir), stateDir} {
		entries, readErr := os.ReadDir(dir)
		if !errors.Is(readErr, fs.ErrNotExist) {
			err = errors.Join(err, readErr)
		}
		for _, e := range entries {
			if dir != stateDir || e.Name() != Dir && Holds(e.Name()) {
				paths = append(paths, filepath.Join(dir, e.Name()))
			}
		}
	}
	return paths, err
}

// Split returns the paths in Dir: those that Move has put there, and the others.
func Split(stateDir string) (stores, others []string, err error) {
	entries, err := os.ReadDir(filepath.Join(stateDir, Dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	for _, e := range entries {
		path := filepath.Join(stateDir, Dir, e.Name())
		if Holds(e.Name()) {
			others = append(others, path)
		} else {
			stores = append(stores, path)
		}
	}
	return stores, others, err
}

// MoveStores takes the results of Move to the directory of the store, where releases up to 0.6.0 keep them.
func MoveStores(stateDir, storeDir string) error {
	stores, _, err := Split(stateDir)
	if err != nil || len(stores) == 0 {
		return err
	}
	if err := os.MkdirAll(storeDir, 0o700); err != nil {
		return err
	}
	for _, path := range stores {
		if err := os.Rename(path, filepath.Join(storeDir, filepath.Base(path))); err != nil {
			return err
		}
	}
	return errors.Join(durable.SyncDir(storeDir), durable.SyncDir(filepath.Join(stateDir, Dir)))
}
