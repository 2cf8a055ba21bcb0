// Package setaside names the directories in which pushctl keeps a host's old data, so that an erasure can report them.
package setaside

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Reason says why data was set aside. It begins the name of the directory.
type Reason string

const (
	Recovered Reason = "recovered" // the replica from before pushctl recover, and its export
	Replaced  Reason = "replaced"  // the whole state of a host that has started anew
)

// Name returns the name of the directory for data that was set aside at a time.
func (r Reason) Name(at time.Time) string {
	return string(r) + at.UTC().Format("-20060102T150405Z")
}

// Matches reports whether a name is that of a directory for this reason.
func (r Reason) Matches(name string) bool { return strings.HasPrefix(name, string(r)+"-") }

// List returns the paths of the directories that were set aside in a state directory. It goes by their names, because
// they can belong to root, and a node then cannot look inside.
func List(stateDir string) (paths []string, err error) {
	entries, err := os.ReadDir(stateDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if Recovered.Matches(e.Name()) || Replaced.Matches(e.Name()) {
			paths = append(paths, filepath.Join(stateDir, e.Name()))
		}
	}
	return paths, err
}
