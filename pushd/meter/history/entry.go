package history

import (
	"bytes"
	"encoding/binary"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// Kind is what happened to a message or a connection.
type Kind uint8

// The kinds. Dropped and all later kinds are failures, which have their own share of the log.
const (
	Accepted  Kind = iota // nothing yet, apart from being published
	Forwarded             // passed to the owner of its user or group
	Queued
	Kept // in the replay buffer of a user without a connection
	Absent
	Written
	Stored
	Acked  // the user has acknowledged all stored messages up to Seq
	Closed // a connection of the user has ended, after Count seconds
	Dropped
	Parked
	Pending   // the publisher got its response before the outcome was known
	Unreached // some messages of the call Ref did not reach another node
)

var eventNames = [...]string{
	Forwarded: pushdapi.EventForwarded, Queued: pushdapi.EventQueued, Kept: pushdapi.EventKept, Absent: pushdapi.EventAbsent,
	Written: pushdapi.EventWritten, Stored: pushdapi.EventStored, Acked: pushdapi.EventAcked, Closed: pushdapi.EventClosed,
	Dropped: pushdapi.EventDropped, Parked: pushdapi.EventParked, Pending: pushdapi.EventPending, Unreached: "",
}

// Flags qualify an Entry.
type Flags uint8

// The flags.
const (
	Published Flags = 1 << iota // the message was published on this node at the same time, with Token and Class
	OfCall                      // Ref is the publisher's call (see Log.Call), not a connection
	Sole                        // the call had no other message
	escaped                     // the names are JSON strings without their quotes
)

// Entry is one event. A message without User and Group is a broadcast. The log copies the names.
type Entry struct {
	At              int64  // ns of the node's clock
	Ref             uint64 // a push.Handle, but see OfCall; 0 none
	Seq             uint64 // position in the store; 0 none
	Count           uint32 // connections, unless the kind says otherwise
	Kind            Kind
	Reason          uint8 // a push.DropReason, or the push.CloseReason of Closed
	Class           push.Class
	Flags           Flags
	User, Group, ID []byte
	Token           string
}

// An encoded entry is At (8 bytes), Count (4), Kind, Reason, Class and Flags, then varints for Ref,
// Seq and the lengths of the four names, then the names.
const (
	countOffset = 8
	kindOffset  = 12
	fixedBytes  = 16
)

func (e *Entry) appendTo(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(e.At))
	b = binary.LittleEndian.AppendUint64(b, uint64(e.Count)|uint64(e.Kind)<<32|uint64(e.Reason)<<40|uint64(e.Class)<<48|uint64(e.Flags)<<56)
	b = binary.AppendUvarint(b, e.Ref)
	b = binary.AppendUvarint(b, e.Seq)
	b = binary.AppendUvarint(b, uint64(len(e.User)))
	b = binary.AppendUvarint(b, uint64(len(e.Group)))
	b = binary.AppendUvarint(b, uint64(len(e.ID)))
	b = binary.AppendUvarint(b, uint64(len(e.Token)))
	b = append(b, e.User...)
	if len(e.Group) > 0 {
		b = append(b, e.Group...)
	}
	if len(e.ID) > 0 {
		b = append(b, e.ID...)
	}
	if len(e.Token) > 0 {
		b = append(b, e.Token...)
	}
	return b
}

// decode reads the first entry of b, apart from its Token. The names alias b.
func (e *Entry) decode(b []byte) (token, rest []byte) {
	e.At, e.Count = int64(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint32(b[countOffset:])
	e.Kind, e.Reason, e.Class, e.Flags = Kind(b[kindOffset]), b[kindOffset+1], push.Class(b[kindOffset+2]), Flags(b[kindOffset+3])
	r := codec.NewReader(b[fixedBytes:])
	token = e.decodeVariable(&r)
	return token, r.Rest()
}

// decodeVariable reads the part of an entry that follows its fixed bytes.
func (e *Entry) decodeVariable(r *codec.Reader) (token []byte) {
	e.Ref = r.Uint()
	e.Seq = r.Uint()
	userLen, groupLen, idLen, tokenLen := r.Uint(), r.Uint(), r.Uint(), r.Uint()
	e.User = r.Take(userLen)
	e.Group = r.Take(groupLen)
	e.ID = r.Take(idLen)
	return r.Take(tokenLen)
}

// nameMax is the length of the longest name when each of its bytes is a JSON escape.
const nameMax = 6 * push.IDMax

// ReadTail sets ID, User and Group from the shared part of a data frame:
//
//	["id":"…",]["user":"…",|"group":"…",]"data":…}
//
// It is false for any other frame, such as a presence frame.
func (e *Entry) ReadTail(tail []byte) bool {
	e.Flags |= escaped
	if len(tail) > 8 && string(tail[:8]) == `"gpos":"` {
		_, tail = cutString(tail[8:])
	}
	if len(tail) > 10 && string(tail[:10]) == `"except":"` {
		_, tail = cutString(tail[10:])
	}
	if len(tail) > 6 && string(tail[:6]) == `"id":"` {
		e.ID, tail = cutString(tail[6:])
	}
	switch {
	case len(tail) > 8 && string(tail[:8]) == `"user":"`:
		e.User, tail = cutString(tail[8:])
	case len(tail) > 9 && string(tail[:9]) == `"group":"`:
		e.Group, tail = cutString(tail[9:])
	}
	switch string(tail[:min(len(tail), 7)]) {
	case `"data":`, `"event"`, `"from":`, `"ack_ti`, `"time":`, `"retain`, `"incomp`, `"replac`:
		return true
	case `"type":`:
		return bytes.HasPrefix(tail, []byte(`"type":"chunk"`))
	}
	return false
}

// cutString splits b at the `",` that ends a JSON string. It returns nothing if there is no such end.
func cutString(b []byte) (raw, rest []byte) {
	end := bytes.IndexByte(b, '"')
	if end > 0 && b[end-1] == '\\' {
		for end = 0; end < len(b) && b[end] != '"'; end++ {
			if b[end] == '\\' {
				end++
			}
		}
	}
	if end < 0 || end > nameMax || end+2 > len(b) {
		return nil, nil
	}
	return b[:end], b[end+2:]
}

// SetRaw sets the names from JSON strings without their quotes.
func (e *Entry) SetRaw(user, group, id []byte) {
	e.User, e.Group, e.ID, e.Flags = user, group, id, e.Flags|escaped
}

// SetUser names the receiver of a message whose other names came from ReadTail. It returns
// scratch, which then holds the name.
func (e *Entry) SetUser(user, scratch []byte) []byte {
	const hex = "0123456789abcdef"
	scratch = scratch[:0]
	for _, c := range user {
		if c < ' ' || c == '"' || c == '\\' {
			scratch = append(scratch, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		} else {
			scratch = append(scratch, c)
		}
	}
	e.User = scratch
	return scratch
}
