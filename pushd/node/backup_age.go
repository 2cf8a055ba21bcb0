package node

import (
	"os"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func (n *Node) backupAge() pushdapi.BackupAge {
	age := func(name string) float64 {
		info, err := os.Stat(filepath.Join(n.cfg.StateDir, name))
		if err != nil {
			return 0
		}
		return max(1, time.Since(info.ModTime()).Seconds())
	}
	return pushdapi.BackupAge{ScheduledSeconds: age(pushdapi.BackupScheduledFile), DoneSeconds: age(pushdapi.BackupDoneFile)}
}
