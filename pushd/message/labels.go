package message

import (
	"bytes"
	"encoding/json"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// A message's labels are its optional fields event, from and except.

func (m *Message) except(sc *scanner) error {
	if err := m.str(sc, "except", push.ConnIDMax, &m.Except); err != nil || !m.Except.Given() {
		return err
	}
	if _, ok := push.ParseConnID(m.Except.View()); !ok {
		return BadField("the except field has the invalid connection ID %q; specify EPOCH/CONN from the client's hello frame, such as mfx2k1ab3c/3.1f20.2", m.Except.Val)
	}
	m.Except.Raw = m.Except.Val // some encoders escape the slash, and ExceptOf compares bytes
	return nil
}

// Labelled reports whether the message has a label.
func (m *Message) Labelled() bool { return m.Event.Given() || m.From.Given() || m.Except.Given() }

// AppendLabels appends the labels as they would follow the data in a JSON object, each with a comma before it.
func (m *Message) AppendLabels(dst []byte) []byte {
	dst = appendField(append(dst, ','), tailEvent, &m.Event)
	dst = appendField(appendField(dst, tailFrom, &m.From), tailExcept, &m.Except)
	return dst[:len(dst)-1]
}

// ParseLabels reads what AppendLabels writes. The labels then point into b.
func (m *Message) ParseLabels(b []byte) error {
	for sc := (scanner{b: b}); sc.i < len(b); {
		sc.i++ // the comma
		name, err := sc.name()
		if err != nil {
			return err
		}
		if known, err := m.label(&sc, name); !known || err != nil {
			return BadField("invalid label %q", name)
		}
	}
	return nil
}

func (m *Message) label(sc *scanner, name []byte) (known bool, err error) {
	switch string(name) {
	case "event":
		return true, m.str(sc, "event", push.IDMax, &m.Event)
	case "from":
		return true, m.str(sc, "from", push.UserIDMax, &m.From)
	case "except":
		return true, m.except(sc)
	}
	return false, nil
}

// positionLen is the length of the field gpos, which a group's log may put before a tail.
const positionLen = len(`"gpos":"0123456789abcdef",`)

// ExceptOf returns the connection that a tail leaves out, or nil. It runs for every delivery.
func ExceptOf(tail []byte) []byte {
	if len(tail) > positionLen && tail[2] == 'p' { // no other first field has this letter here
		tail = tail[positionLen:]
	}
	if len(tail) < len(tailExcept) || tail[2] != 'x' {
		return nil
	}
	id, _, _ := bytes.Cut(tail[len(tailExcept):], []byte{'"'})
	return id
}

// The types of queued frames that are not published messages.
const (
	TypeJoin    = "join"
	TypeLeave   = "leave"
	TypeMembers = "members"
	TypeNoLast  = "no_last"
	TypeDeleted = "deleted" // see store.Deleted
	TypeCount   = "count"   // Data is the number of a group's subscribers; only for the clients of a dialect
)

// Frame is the content of any tail: a published message if Type is empty. docs/protocol/frames.md describes the fields.
type Frame struct {
	Type     string          `json:"type,omitempty"`
	Group    string          `json:"group,omitempty"`
	User     string          `json:"user,omitempty"`
	Info     json.RawMessage `json:"info,omitempty"`
	Update   bool            `json:"update,omitempty"`
	Again    bool            `json:"again,omitempty"`
	Crowded  bool            `json:"crowded,omitempty"`
	Append   bool            `json:"append,omitempty"`
	More     bool            `json:"more,omitempty"`
	Members  []Member        `json:"members,omitzero"`
	Event    string          `json:"event,omitempty"`
	From     string          `json:"from,omitempty"`
	Retained bool            `json:"retained,omitempty"`
	Data     json.RawMessage `json:"data,omitempty"`
}

// Member is a member of a presence group.
type Member struct {
	User string          `json:"user"`
	Info json.RawMessage `json:"info,omitempty"`
}

// ReadFrame decodes a tail. It allocates.
func ReadFrame(tail []byte) (f Frame, err error) {
	err = json.Unmarshal(append([]byte{'{'}, tail...), &f)
	return f, err
}

// Tail encodes a frame that has a Type. Its raw fields must be valid JSON.
func (f *Frame) Tail() []byte {
	text, _ := json.Marshal(f) // which also removes line breaks
	return text[1:]
}

// Typed reports whether a tail is that of a frame with a Type.
func Typed(tail []byte) bool { return bytes.HasPrefix(tail, []byte(`"type":`)) }
