package store

import "encoding/json"

// Reminder says when to check whether a stored message was acknowledged.
type Reminder struct {
	Seq      uint64 `json:"seq"` // of the message
	Due      int64  `json:"due"` // ms since 1970
	Revision uint64 `json:"-"`   // of the reminder's own record
	// About is stored, so that the event can be sent after retention has deleted the message. It is nil in a reminder
	// that was read, and an erasure removes it from the record.
	About *Subject `json:"about,omitempty"`
}

// Subject names a message for the back end. The fields have the keys of the message's frame.
type Subject struct {
	User  string `json:"user"`
	ID    string `json:"id,omitempty"`
	Event string `json:"event,omitempty"`
}

// NewReminder returns the reminder for a user's message with this Data.
func NewReminder(seq uint64, due int64, data []byte) Reminder {
	r := Reminder{Seq: seq, Due: due, About: &Subject{}}
	_ = json.Unmarshal(append([]byte{'{'}, data...), r.About) // the node has written this JSON
	return r
}

// ReminderLease is the key of the record that names the node which handles the reminders.
const ReminderLease = "reminders"
