package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"

	"github.com/pushfleet/pushfleet/internal/api/badjson"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// userList is the JSON array of a job's users. It is decoded in parts, so that a bad name near its start is refused at
// once, and millions of names take no more memory than their text.
type userList = json.RawMessage

const usersPerPart = 1000

// partsOf yields at least one part, which is valid until the next. An error is the last value.
func partsOf(list userList) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		d := json.NewDecoder(bytes.NewReader(list))
		if start, _ := d.Token(); start != json.Delim('[') {
			yield(nil, message.BadField(`the field users must be a list of names, such as ["ann","bob"]`))
			return
		}
		for part := []string{}; ; part = part[:0] {
			for len(part) < usersPerPart && d.More() {
				var user string
				if wrong, ok := errors.AsType[*json.UnmarshalTypeError](d.Decode(&user)); ok { // the list is valid JSON
					wrong.Field = "users"
					yield(nil, message.BadField("%.200s", badjson.Explain(wrong)))
					return
				}
				part = append(part, user)
			}
			if !yield(part, nil) || !d.More() {
				return
			}
		}
	}
}
