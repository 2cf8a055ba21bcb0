package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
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

func backupFailed(s, _ *pushdapi.Stats) string {
	return when(s.Backup.FailedSeconds > 0, "the last backup failed: %.300s", cmp.Or(s.Backup.Error, "see journalctl -u pushfleet-backup on that host"))
}

// withoutBackup describes a fleet from pushctl init that has never had a backup. That is normal on its first day, and
// its operator may use other backups, so it is no problem.
func withoutBackup(v *View) []string {
	nodes := v.answered()
	wholeFleet := len(v.Keepers) > 0 && len(nodes) == len(v.Nodes) && len(nodes) >= v.Keepers[0].Status.Nodes.Total
	switch {
	case !wholeFleet || lastBackup(v) != "" || !slices.ContainsFunc(nodes, func(s *pushdapi.Stats) bool { return s.Backup.Supported }):
		return nil
	case slices.ContainsFunc(nodes, func(s *pushdapi.Stats) bool { return s.Backup.ScheduledSeconds > 0 }):
		return []string{"the fleet has no backup yet: wait for the daily one, or run pushctl backup"}
	}
	return []string{"the fleet has no backup: schedule pushctl backup on a host with a keeper"}
}
