package maintenance

import (
	"context"
	"encoding/json"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/storeloss"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// noteAdmissions adds a user's admissions in the backup to those in the store. Where both have a group, the backup's
// earlier admission counts, because a store that began empty has admitted the user anew. A removal in the store stays.
func (r *restore) noteAdmissions(rec *storebackup.Record) {
	merged := admissions.Parse(r.admissions[rec.Name])
	if merged.Groups == nil {
		merged.Groups = map[string]admissions.Entry{}
	}
	restored := storeloss.Restore{Start: r.start, End: r.end(), Origins: r.fromFile}
	for group, entry := range admissions.Parse(rec.Data).Groups {
		current, known := merged.Groups[group]
		if known && current.Removed == 0 && !entry.Ended || !known && len(merged.Groups) < admissions.GroupsMax {
			entry.Used = max(entry.Used, current.Used)
			entry.Since = restored.FollowStart(entry.Since)
			entry.Removed = min(entry.Removed, entry.Since)
			merged.Groups[group] = entry
		}
	}
	r.admissions[rec.Name], _ = json.Marshal(merged) // only strings and numbers
}

func (r *restore) writeAdmissions(ctx context.Context) error {
	for name, data := range r.admissions {
		if err := r.out.publish(ctx, &nats.Msg{Subject: streams.AckSubject(name), Data: data}, 0); err != nil {
			return err
		}
	}
	return nil
}
