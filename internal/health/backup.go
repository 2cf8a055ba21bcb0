package health

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

// backupAgeMax gives a daily backup time for its retries.
const backupAgeMax = 30 * time.Hour

func backupOverdue(s, _ *pushdapi.Stats) string {
	age := cmp.Or(s.Backup.DoneSeconds, s.Backup.ScheduledSeconds)
	return when(min(age, s.Backup.ScheduledSeconds) > backupAgeMax.Seconds(), "no backup has succeeded for %s; see journalctl -u pushfleet-backup on that host", units.Seconds(age))
}

func lastBackup(v *View) string {
	var newest float64
	for _, s := range v.answered() {
		if age := s.Backup.DoneSeconds; age > 0 && (newest == 0 || age < newest) {
			newest = age
		}
	}
	return when(newest > 0, "; backup %s ago", units.Seconds(newest))
}
