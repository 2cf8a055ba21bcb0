package store

import (
	"bytes"
	"encoding/json"
)

// Kind says what a record of the log is. The changes of a user's or group's messages are records too, so they have
// positions, and reach clients as messages do. They do not count against the limit of the messages.
type Kind uint8

// The kinds.
const (
	KindMessage Kind = iota
	KindEdit         // a later version of a message; its tail has the fields replaced, time and store_seq
	KindDeleted      // a Deleted
)

// Kinds returns all kinds.
func Kinds() []Kind { return []Kind{KindMessage, KindEdit, KindDeleted} }

// KindOf classifies the Data of a Message.
func KindOf(data []byte) Kind {
	if bytes.HasPrefix(data, []byte(`"type":"deleted",`)) {
		return KindDeleted
	}
	// No string can contain these texts, because its quotes are escaped.
	if head, _, _ := bytes.Cut(data, []byte(`"data":`)); bytes.Contains(head, []byte(`,"replaced":true,`)) {
		return KindEdit
	}
	return KindMessage
}

// Deleted is the frame that tells clients of a deletion. It has an ID, a StoreSeq or All. It never names an author,
// because it outlasts the author's erasure.
type Deleted struct {
	User     string `json:"user,omitempty"`
	Group    string `json:"group,omitempty"`
	ID       string `json:"id,omitempty"`
	StoreSeq uint64 `json:"store_seq,omitempty"` // of a message without an ID
	Time     int64  `json:"time,omitempty"`      // likewise
	All      bool   `json:"all,omitempty"`
	Upto     int64  `json:"upto"` // ms since 1970; later messages are not deleted
}

// DeletedOf returns a Deleted that names only its receiver.
func DeletedOf(group bool, name string) Deleted {
	if group {
		return Deleted{Group: name}
	}
	return Deleted{User: name}
}

// Write returns the write that stores the frame.
func (d Deleted) Write() *Write {
	fields, _ := json.Marshal(d) // only strings and numbers
	return &Write{Group: d.Group != "", To: []byte(d.User + d.Group), Data: append([]byte(`"type":"deleted",`), fields[1:]...)}
}

// ParseDeleted reads the Data of a record of KindDeleted.
func ParseDeleted(data []byte) (d Deleted) {
	_ = json.Unmarshal(append([]byte{'{'}, data...), &d) // a node has written this JSON
	return d
}
