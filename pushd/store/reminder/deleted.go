package reminder

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// describeDeleted replaces each missing message by what its reminder's record says about it. It reads the record again,
// because the user may have been erased since.
func (s *Records) describeDeleted(ctx context.Context, due []store.Reminder, messages []*store.Message) error {
	var missing []int
	var queries [][]byte
	for i, m := range messages {
		if m == nil {
			missing = append(missing, i)
			queries = append(queries, streams.NewestOf(streams.JobPrefix+KeyOf(due[i].Seq)))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	info, err := s.client.LeaderInfo(ctx, streams.Messages)
	if err == nil {
		err = streams.PauseOf(info)
	}
	if err != nil {
		return err
	}
	restored := streams.RestoredOf(info) // a restore makes new reminders for the messages that it brings back
	return s.client.GetManyFromLeader(ctx, streams.Jobs, queries, func(i int, record []byte, _ uint64) {
		var r store.Reminder
		if json.Unmarshal(record, &r) == nil && r.About != nil && r.Seq > restored.After {
			fields, _ := json.Marshal(r.About)
			messages[missing[i]] = &store.Message{To: []byte(r.About.User), Seq: r.Seq, Data: fields[len("{"):]}
		}
	})
}

// UserOf returns the user whom a record in the stream of jobs names, if it is a reminder.
func UserOf(key string, record []byte) (user string, ok bool) {
	var r store.Reminder
	if !strings.HasPrefix(key, keyPrefix) || json.Unmarshal(record, &r) != nil || r.About == nil {
		return "", false
	}
	return r.About.User, true
}

// Anonymous returns a reminder's record without its store.Subject. It causes no event once the message is deleted.
func Anonymous(record []byte) []byte {
	record, _ = json.Marshal(parse(record, 0))
	return record
}
