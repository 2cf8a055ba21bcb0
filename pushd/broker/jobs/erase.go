package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// A job's message counts as published to all its users when the job begins. A later deletion therefore covers it, even
// if the job has yet to reach the user.

// withoutMessage returns a test for the users in a job's list who are erased, or whose message is deleted.
func (s *Jobs) withoutMessage(j *job, m *pushdapi.Send) func(user string) bool {
	fields := deletion.Fields{ID: []byte(m.ID), From: []byte(m.From)}
	return func(user string) bool {
		return user == "" || s.Hides != nil && s.Hides(user, fields, j.Created.UnixMilli())
	}
}

// EndDeleted cancels the jobs whose message is deleted for all users that they have yet to reach, which drops the message.
func (s *Jobs) EndDeleted(ctx context.Context) error {
	var b book
	if _, err := s.get(ctx, keyBook, &b); err != nil {
		return err
	}
	for _, j := range b.Jobs {
		if j.Over() {
			continue
		}
		deleted, err := s.isDeleted(ctx, &j)
		if deleted {
			_, err = s.Change(ctx, j.ID, pushdapi.JobChange{State: pushdapi.JobCancelled})
		}
		if _, refused := errors.AsType[*pushdapi.Error](err); err != nil && !refused { // the job may have ended meanwhile
			return err
		}
	}
	return nil
}

func (s *Jobs) isDeleted(ctx context.Context, j *job) (bool, error) {
	var m pushdapi.Send
	if _, err := s.get(ctx, j.message(), &m); err != nil || m.ID == "" {
		return false, err
	}
	for at := j.Sent; at < j.Users; at += pageSize - at%pageSize {
		var users []string
		if _, err := s.get(ctx, j.page(at), &users); err != nil {
			return false, err
		}
		if len(slices.DeleteFunc(users[min(len(users), at%pageSize):], s.withoutMessage(j, &m))) > 0 {
			return false, nil
		}
	}
	return j.Sent < j.Users, nil
}

// IsMessage reports whether a record of the store is the message of a job.
func IsMessage(key string) bool { return strings.HasSuffix(key, messageSuffix) }

// Recipients returns the users that a record of the store lists. An erased user is "".
func Recipients(key string, record []byte) (users []string) {
	if key == keyBook || json.Unmarshal(record, &users) != nil { // the message of a job is no array
		return nil
	}
	return users
}

// Without returns a record with some users erased, or nil if the record lists none of them. The
// other users keep their places, because a job's progress is an index.
func Without(key string, record []byte, erased func(user string) bool) []byte {
	users, changed := Recipients(key, record), false
	for i, user := range users {
		if user != "" && erased(user) {
			users[i], changed = "", true
		}
	}
	if !changed {
		return nil
	}
	record, _ = json.Marshal(users) // strings only
	return record
}
