// Package backups reads the files in which pushctl records the backups and the restore of a host.
package backups

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

// Age reports on the host's scheduled backups.
func Age(cfg *config.Config) pushdapi.BackupAge {
	age := func(name string) float64 {
		info, err := os.Stat(filepath.Join(cfg.StateDir, name))
		if err != nil {
			return 0
		}
		return max(1, time.Since(info.ModTime()).Seconds())
	}
	b := pushdapi.BackupAge{ScheduledSeconds: age(pushdapi.BackupScheduledFile), DoneSeconds: age(pushdapi.BackupDoneFile),
		FailedSeconds: age(pushdapi.BackupFailedFile), Supported: cfg.Keeper.IdentityDir != "" && !cfg.Shadow}
	if b.FailedSeconds > 0 {
		text, _ := os.ReadFile(filepath.Join(cfg.StateDir, pushdapi.BackupFailedFile))
		b.Error = strings.TrimSpace(string(text))
	}
	return b
}

// Restore watches for the end of a restore. It is safe for concurrent use.
type Restore struct {
	StateDir string
	finished atomic.Bool
}

// Problem reports a host whose data pushctl has not loaded yet. The marker is written only while the node is
// stopped, so the disk is not read again once the marker is gone.
func (r *Restore) Problem() *pushdapi.Problem {
	if r.finished.Load() {
		return nil
	}
	if _, err := os.Stat(filepath.Join(r.StateDir, pushdapi.RestoringFile)); err != nil {
		r.finished.Store(true)
		return nil
	}
	return &pushdapi.Problem{Code: pushdapi.ProblemConfigMissing, NotReady: true,
		Message: "a restore has not finished, so messages, tokens or settings are missing: repeat pushctl init --restore or pushctl recover on this host"}
}
