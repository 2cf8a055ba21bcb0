package setup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// formatWithoutCA is format 1 of a backup, with the meaning of manifest.WithoutCA.
const formatWithoutCA = 2

// upgrade gives the manifest of an older backup the fields of the current format.
func (m *manifest) upgrade() {
	if m.Format == formatWithoutCA {
		m.WithoutCA = true
	}
}

// The files in which releases up to 0.4.0 recorded their progress.
const (
	markerAttempt   = "var/lib/pushd/identity/attempt"
	markerInit      = "etc/pushd/init-pending.json"
	markerRestoring = "etc/pushd/restored/.pending"
	markerUploading = "etc/pushd/restored/.uploading"
	markerRestored  = "etc/pushd/restored/.done"
	markerRecovery  = "etc/pushd/recover-pending.json"
)

// upgradeJournal adds those files to the journal. They override it, because they can be newer after a downgrade.
func (h *host) upgradeJournal() error {
	j := &h.journal
	read := func(marker string) string {
		text, _ := os.ReadFile(h.path(marker)) // most are missing
		return string(text)
	}
	if attempt := read(markerAttempt); attempt != "" {
		j.Attempt = attempt
	}
	if id := read(markerRestored); id != "" {
		j.Restore = &restoration{Done: steps{stepServe}}
		j.Restore.Backup, j.Restore.Drill = strings.CutSuffix(id, " drill")
	}
	if id := read(markerRestoring); id != "" {
		j.Restore = &restoration{}
		j.Restore.Backup, j.Restore.Drill = strings.CutSuffix(id, " drill")
		if read(markerUploading) == j.Restore.Backup {
			j.Restore.Done = steps{stepKeepers, stepUpload}
		}
	}
	var old *struct {
		recovery
		Detached, Uploading bool
	}
	if err := readVersioned(h.path(markerRecovery), &old); err != nil {
		return err
	}
	if old != nil {
		j.Recovery = &old.recovery
		if old.Detached {
			old.Done = append(old.Done, stepDetach)
		}
		if old.Uploading {
			old.Done = append(old.Done, stepUpload)
		}
	}
	return readVersioned(h.path(markerInit), &j.Init)
}

// deleteMarkers is called once the journal has their content.
func (h *host) deleteMarkers() error {
	for _, marker := range []string{markerAttempt, markerInit, markerRestored, markerRestoring, markerUploading, markerRecovery} {
		err := os.Remove(h.path(marker))
		if err == nil {
			err = durable.SyncDir(filepath.Dir(h.path(marker)))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
