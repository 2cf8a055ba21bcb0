package jobs

import "encoding/json"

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
