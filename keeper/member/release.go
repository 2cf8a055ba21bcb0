package member

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// releaseFile names the oldest release that can read the state beside it. The package reads it before a downgrade.
const releaseFile = "oldest-release"

// noteRelease updates releaseFile if the state is newer than noted, and returns the version that the file has now.
func (m *Member) noteRelease(noted int) int {
	written, _ := m.state.Versions()
	if written <= noted {
		return noted
	}
	path := filepath.Join(m.cfg.Store.Dir, releaseFile)
	text, _ := os.ReadFile(path)
	for version := written; version <= state.Version; version++ { // a start replays the older commands first
		if strings.TrimSpace(string(text)) == state.FirstRelease(version) {
			return written
		}
	}
	if err := durable.WriteFile(path, []byte(state.FirstRelease(written)+"\n"), 0o600); err != nil {
		return noted // the next call tries again, and the Raft log reports a full disk
	}
	return written
}
