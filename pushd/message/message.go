// Package message has the types that all parts of a node use for a published message, with its JSON parser and
// the encoding of its frame. The package is pure.
package message

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// TTLMax limits a message's time to live. It is the longest possible retention.
const TTLMax = 365 * 24 * time.Hour

// QueueTTLMax is the longest time to live that a queue applies, because its deadlines use a wrapping 32-bit clock of
// milliseconds. Only a message that is kept for longer may have a longer one.
const QueueTTLMax = 7 * 24 * time.Hour

// AckTimeoutMax limits the time after which an unacknowledged message is reported.
const AckTimeoutMax = 24 * time.Hour

// Message is a message from a publisher. After Parse its slices point into the parsed text. Reusing a Message
// avoids allocations.
type Message struct {
	User, Group, ID, Key Text
	Users, Groups        []Text
	Event, From          Text   // passed on to the receivers
	Except               Text   // a push.ConnID that does not get the message
	Data                 []byte // one valid JSON value; set it with SetData unless it is known to be on one line
	Retain               bool   // it becomes the last value of its groups
	Replace              bool   // it is a new version of the stored message with its ID
	Chunk                Chunk
	Class                push.Class
	TTL                  time.Duration // 0 means no limit
	AckTimeout           time.Duration // until the event unacked; 0 means no event
	EventTime            time.Time     // when the event happened, by the publisher's clock; zero if it is not given
	Late                 time.Duration // the part of the time since EventTime that counts as delay; Parse leaves it 0

	breaks  bool   // Data has line breaks as white space
	blank   string // a target field that was null or an empty array
	scratch []byte // holds unescaped strings
}

// Text is a JSON string. Raw is the text between the quotes, and Val its value. The two are one slice unless the
// string has escapes.
type Text struct{ Raw, Val []byte }

// NewText returns the Text with the given value, which must be UTF-8.
func NewText(value string) Text {
	quoted, _ := json.Marshal(value) // a string always encodes
	return Text{Raw: quoted[1 : len(quoted)-1], Val: []byte(value)}
}

// Given reports whether the string is not empty.
func (t *Text) Given() bool { return len(t.Raw) > 0 }

// View returns the value without copying it. The result is valid only as long as the message is.
func (t *Text) View() string { return view(t.Val) }

// Reset empties the message and keeps its buffers.
func (m *Message) Reset() {
	*m = Message{Users: m.Users[:0], Groups: m.Groups[:0], scratch: m.scratch[:0]}
}

// SetData sets Data without copying it. The error is an *Error if data is not one JSON value in UTF-8.
func (m *Message) SetData(data []byte) error {
	if !utf8.Valid(data) {
		return BadJSON("the data is not UTF-8; encode it as UTF-8")
	}
	sc := scanner{b: data}
	if err := sc.value(); err != nil {
		return err
	}
	if sc.space(); sc.i < len(data) {
		return sc.unexpected("the end of the data")
	}
	m.Data, m.breaks = data, sc.breaks
	return nil
}

// Unescape returns the Text for an unchecked Raw, or false if its escapes are invalid. The value is valid until
// the next Reset or Parse.
func (m *Message) Unescape(raw []byte) (Text, bool) {
	if bytes.IndexByte(raw, '\\') >= 0 {
		sc := scanner{b: append(append([]byte{'"'}, raw...), '"')}
		if _, err := sc.string(); err != nil || sc.i < len(sc.b) {
			return Text{}, false
		}
	}
	return m.text(raw), true
}

// Weight is the number of messages that m counts as: one for each user or group, or one for a broadcast.
func (m *Message) Weight() int { return max(1, len(m.Users), len(m.Groups)) }

// CheckData returns an *Error if the message has no data.
func (m *Message) CheckData() error {
	if m.Data == nil {
		return &Error{Code: "no_data", Message: "data is missing; specify any JSON value, or null"}
	}
	return nil
}

// CheckTarget returns an *Error unless the message has exactly one of the targets. With all, it must
// go to groups or to everybody.
func (m *Message) CheckTarget(all bool) error {
	n := 0
	for _, given := range [...]bool{m.User.Given(), len(m.Users) > 0, m.Group.Given(), len(m.Groups) > 0} {
		if given {
			n++
		}
	}
	switch {
	case n > 1:
		return &Error{Code: "bad_target", Message: "the message has more than one of user, users, group and groups; send a separate message for each"}
	case n == 0 && !all:
		return &Error{Code: "no_target", Message: "the message has no target; specify user, users, group or groups (for all users: POST /v1/broadcast)"}
	case n == 0 && m.blank != "": // a variable that was not set must not mean everybody
		return BadField("%s is null or empty: name a group, or leave the field out to send to everybody", m.blank)
	case m.Chunk != Chunk{}:
		return m.checkChunk()
	case m.Replace:
		return cmp.Or(m.checkReplace(), m.checkBroadcast(all, n))
	case n == 0 && m.Class == push.ClassStored:
		return &Error{Code: "bad_target", Message: "a message to everybody cannot be stored; send it to users or to a group that they follow, or use another class"}
	case m.Retain && !m.Group.Given() && len(m.Groups) == 0:
		return BadField("retain needs a group; specify group or groups")
	case m.Retain && m.Class == push.ClassStored:
		return BadField("retain cannot be combined with the class stored; use another class, or read the group's stored messages instead")
	case m.AckTimeout > 0 && (m.Class != push.ClassStored || !m.User.Given() && len(m.Users) == 0):
		return BadField(`ack_timeout is only for stored messages to users: specify "class":"stored", and user or users`)
	}
	return m.checkBroadcast(all, n)
}

func (m *Message) checkBroadcast(all bool, targets int) error {
	if all && !m.Group.Given() && len(m.Groups) == 0 && targets > 0 {
		return &Error{Code: "bad_target", Message: "a broadcast cannot target users; use POST /v1/send"}
	}
	return nil
}

// Error describes an invalid message. Code is one stable word.
type Error struct{ Code, Message string }

func (e *Error) Error() string { return e.Message }

// BadJSON returns an *Error with the code bad_json.
func BadJSON(format string, args ...any) error {
	return &Error{Code: "bad_json", Message: fmt.Sprintf(format, args...)}
}

// BadField returns an *Error with the code bad_field.
func BadField(format string, args ...any) error {
	return &Error{Code: "bad_field", Message: fmt.Sprintf(format, args...)}
}
