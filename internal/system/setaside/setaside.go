// Package setaside owns the directory in which a host keeps data that it no longer uses, so that an erasure finds it all.
package setaside

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// Dir is the name of that directory in a state directory.
const Dir = "aside"

// Reason says why pushctl has set data aside.
type Reason string

const (
	Recovered Reason = "recovered" // the replica from before pushctl recover, and its export
	Replaced  Reason = "replaced"  // the whole state of a host that has started anew
)

const timeInName = "-20060102T150405Z"

// Name returns the name for data that was set aside at a time.
func (r Reason) Name(at time.Time) string {
	return string(r) + at.UTC().Format(timeInName)
}

// Holds reports whether an entry of a state directory holds data that was set aside. Releases up to 0.6.0 had no Dir.
// A node cannot move their folders into it, because moving a folder needs the right to write it, and they belong to root.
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

// migratedFile marks a copy whose messages are all in the store that is in use.
const migratedFile = "migrated"

// MarkMigrated records that all messages in a folder have been copied to the store that is in use.
func MarkMigrated(folder string) error {
	return durable.WriteFile(filepath.Join(folder, migratedFile), nil, 0o600)
}

// Obsolete reports whether a copy was set aside and has no message that anybody could still want: it was migrated,
// or has been unchanged for longer than messages are kept.
func Obsolete(path string, ageMax time.Duration, now time.Time) bool {
	info, err := os.Lstat(path)
	if name := filepath.Base(path); err != nil || !Holds(name) && !strings.Contains(name, ".") {
		return false
	}
	if _, err := os.Stat(filepath.Join(path, migratedFile)); err == nil {
		return true
	}
	return now.Sub(time.Unix(0, max(info.ModTime().UnixNano(), movedAt(filepath.Base(path))))) > ageMax
}

// movedAt returns the time in the name of a copy, in ns since 1970. An unknown name counts as new.
func movedAt(name string) int64 {
	if at, err := time.Parse(timeInName, name[max(0, len(name)-len(timeInName)):]); err == nil {
		return at.UnixNano()
	}
	if at, err := strconv.ParseInt(name[strings.LastIndexByte(name, '.')+1:], 10, 64); err == nil {
		return at
	}
	return math.MaxInt64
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
