package jobs

import (
	"encoding/json"
	"slices"
)

// Recipients returns the users that a record of the store lists. An erased user is "".
func Recipients(key string, record []byte) (users []string) {
	if key == keyBook || json.Unmarshal(record, &users) != nil { // the message of a job is no array
		return nil
	}
	return users
}

// Without returns a record with a user erased, or nil if the record does not list the user. The
// other users keep their places, because a job's progress is an index.
func Without(key string, record []byte, user string) []byte {
	users := Recipients(key, record)
	i := slices.Index(users, user)
	if i < 0 {
		return nil
	}
	users[i] = ""
	record, _ = json.Marshal(users) // strings only
	return record
}

// WithoutAll is Without for all users for whom erased is true. It returns the record itself if it lists none of them.
func WithoutAll(key string, record []byte, erased func(user string) bool) []byte {
	users := Recipients(key, record)
	if !slices.ContainsFunc(users, erased) {
		return record
	}
	for i, user := range users {
		if erased(user) {
			users[i] = ""
		}
	}
	record, _ = json.Marshal(users) // strings only
	return record
}
