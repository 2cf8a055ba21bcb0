package pushdapi

// pushctl writes these files into a node's state directory. Their modification times count.
const (
	BackupScheduledFile = "backup-scheduled"
	BackupDoneFile      = "backup-done"
	BackupFailedFile    = "backup-failed" // has the error, until a backup succeeds
)

// RestoringFile is in a node's state directory until pushctl init --restore or pushctl recover has finished.
const RestoringFile = "restoring"

// BackupAge describes the backups that pushctl backup takes on a node's host. 0 means never.
type BackupAge struct {
	ScheduledSeconds float64 `json:"scheduled_seconds,omitempty"` // since the timer was set up
	DoneSeconds      float64 `json:"done_seconds,omitempty"`      // since the last good backup
	FailedSeconds    float64 `json:"failed_seconds,omitempty"`    // since a later backup has failed
	Error            string  `json:"error,omitempty"`             // of that backup; empty if the disk was too full to record it
	Supported        bool    `json:"supported,omitempty"`         // the node is from pushctl init or join
}
