package events

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// Deletions is what back ends have deleted and erased.
type Deletions interface {
	// Latest returns the time of the latest deletion or erasure, in µs since 1970.
	Latest() int64
	// HidesFields reports whether a message to a user from a time, in ms since 1970, is deleted.
	HidesFields(user string, f deletion.Fields, at int64) bool
	// ErasedAt returns the time of a user's latest erasure in ms since 1970, or 0.
	ErasedAt(user string) int64
}

func (r *request) hasUnacked() bool { return bytes.Contains(r.text, []byte(`"type":"unacked"`)) }

// withoutDeleted returns the events of a request and their number. It leaves out the unacked events of deleted
// messages, and what erased users have sent. Events without data stay, because a back end counts on their pairs.
func (f *Feed) withoutDeleted(r *request) (text []byte, count uint32) {
	var events []json.RawMessage
	if f.Deletions == nil || f.Deletions.Latest() < r.at.UnixMicro() && !r.hasUnacked() ||
		json.Unmarshal(slices.Concat([]byte("["), r.text, []byte("]")), &events) != nil {
		return r.text, r.events
	}
	for _, event := range slices.DeleteFunc(events, f.isDeleted) {
		if count++; count > 1 {
			text = append(text, ',')
		}
		text = append(text, event...)
	}
	return text, count
}

func (f *Feed) isDeleted(event json.RawMessage) bool {
	var head struct {
		Type, User string
		At         time.Time
		Time       int64 // without it, the message counts as older than all deletions
	}
	_ = json.Unmarshal(event, &head) // it is valid JSON
	switch head.Type {
	case "unacked":
		return f.Deletions.HidesFields(head.User, deletion.FieldsOf(event[1:]), head.Time)
	case "up":
		return head.At.UnixMilli() <= f.Deletions.ErasedAt(head.User)
	}
	return false
}
