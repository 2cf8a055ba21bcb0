package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
)

const (
	backupTimer     = "pushfleet-backup.timer"
	backupTimerUnit = "/lib/systemd/system/" + backupTimer
	backupTimerLink = "/etc/systemd/system/timers.target.wants/" + backupTimer // while it is enabled
	backupName      = "fleet-20060102T150405Z.age"                             // a time layout
)

func (h *host) backupDir() string { return h.path("var/backups/pushfleet") }

func backupsLine(dir, passphraseFile string) string {
	return "Daily backups go to " + dir + ". Copy them and " + passphraseFile + " off this host."
}

// scheduleBackups creates a passphrase unless the host has one, and starts the package's timer.
func (h *host) scheduleBackups(ctx context.Context, r *hostResult) error {
	if r.Spare && h.root == "" && exists(backupTimerUnit) { // the service does nothing until the host has a keeper
		return enableBackups(ctx)
	}
	if !r.Keeper {
		return nil
	}
	shared, _ := os.ReadFile(h.identity(keeper).Path(identity.PassphraseFile))
	if err := h.createPassphrase(cmp.Or(string(shared), h.passphrase, rand.Text())); err != nil {
		return err
	}
	if h.root != "" || !exists(backupTimerUnit) {
		return nil
	}
	if err := enableBackups(ctx); err != nil {
		return err
	}
	r.Backups, r.Passphrase = h.backupDir(), h.passphraseFile()
	return h.markScheduled()
}

func enableBackups(ctx context.Context) error {
	if out, err := exec.CommandContext(ctx, "systemctl", "enable", "--now", backupTimer).CombinedOutput(); err != nil {
		return fmt.Errorf("cannot start %s: %w: %s; correct that, and repeat this command", backupTimer, err, out)
	}
	return nil
}

// markScheduled makes the node expect daily backups.
func (h *host) markScheduled() error {
	if exists(filepath.Join(h.nodeState(), pushdapi.BackupScheduledFile)) {
		return nil
	}
	return h.mark(pushdapi.BackupScheduledFile, "")
}

// mark writes a file for the node. The node's user owns the directory, so no link may lead out of it.
func (h *host) mark(name, text string) error {
	dir, err := os.OpenRoot(h.nodeState())
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.WriteFile(name, []byte(text+"\n"), 0o644)
}

// pruneBackups keeps latest, even if the clock went back, and the keep-1 newest other backups beside it.
func pruneBackups(latest string, keep int) error {
	dir, name := filepath.Split(latest)
	entries, err := os.ReadDir(dir)
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
		_, foreign := time.Parse(backupName, e.Name())
		return foreign != nil || e.Name() == name
	})
	for _, e := range entries[:max(0, len(entries)-keep+1)] {
		err = errors.Join(err, os.Remove(dir+e.Name()))
	}
	return err
}
