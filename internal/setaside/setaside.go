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
// stays there under its new name.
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
