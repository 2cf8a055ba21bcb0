package jobs

import (
	"encoding/json"
	"slices"
)

// Merge returns the record to store for a key when a backup is restored, or nil to leave the store
// as it is. current is nil if the store has no such record. Jobs that the store still has keep their
// state, so a job that has finished since the backup does not run again.
func Merge(key string, current, backup []byte) []byte {
	if current == nil {
		return backup
	}
	var now, saved book
	if key != keyBook || json.Unmarshal(current, &now) != nil || json.Unmarshal(backup, &saved) != nil {
		return nil
	}
	missing := slices.DeleteFunc(saved.Jobs, func(j job) bool { return now.find(j.ID) != nil })
	if len(missing) == 0 {
		return nil
	}
	now.Jobs = append(missing, now.Jobs...)
	merged, _ := json.Marshal(now) // it was JSON before
	return merged
}
