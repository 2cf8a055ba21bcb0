package message

import "strconv"

// The tail of a data frame is the part that all its receivers share:
//
//	["except":"…",]["id":"…",]["user":"…",|"group":"…",]["event":"…",]["from":"…",]["ack_timeout":SECONDS,][fields of Chunk,]"data":…}
//
// It never holds a line break, so that every transport can frame by lines.
const (
	tailID     = `"id":"`
	tailUser   = `"user":"`
	tailGroup  = `"group":"`
	tailEvent  = `"event":"`
	tailFrom   = `"from":"`
	tailExcept = `"except":"`
	tailNext   = `",`
	tailData   = `"data":`
	tailEnd    = `}`
)

func fieldLen(name string, t *Text) int {
	if !t.Given() {
		return 0
	}
	return len(name) + len(t.Raw) + len(tailNext)
}

// TailLen is the length of the tail for one user, or for the group or everybody if user is nil.
func (m *Message) TailLen(user *Text) int {
	n := fieldLen(tailID, &m.ID) + len(tailData) + len(m.Data) + len(tailEnd)
	n += fieldLen(tailExcept, &m.Except) + fieldLen(tailEvent, &m.Event) + fieldLen(tailFrom, &m.From) + m.Chunk.fieldsLen()
	if m.AckTimeout > 0 {
		n += len(m.appendAckTimeout(make([]byte, 0, 48)))
	}
	if user != nil {
		return n + fieldLen(tailUser, user)
	}
	return n + fieldLen(tailGroup, &m.Group)
}

func appendField(dst []byte, name string, t *Text) []byte {
	if !t.Given() {
		return dst
	}
	dst = append(dst, name...)
	dst = append(dst, t.Raw...) // scanned, hence a legal JSON string
	return append(dst, tailNext...)
}

// AppendTail appends the TailLen bytes of the tail to dst.
func (m *Message) AppendTail(dst []byte, user *Text) []byte {
	dst = appendField(dst, tailExcept, &m.Except)
	dst = appendField(dst, tailID, &m.ID)
	if user != nil {
		dst = appendField(dst, tailUser, user)
	} else {
		dst = appendField(dst, tailGroup, &m.Group)
	}
	dst = appendField(dst, tailEvent, &m.Event)
	dst = appendField(dst, tailFrom, &m.From)
	if m.AckTimeout > 0 {
		dst = m.appendAckTimeout(dst)
	}
	if m.Chunk.IsFrame || m.Chunk.Incomplete {
		dst = m.Chunk.appendFields(dst)
	}
	dst = append(dst, tailData...)
	return append(m.AppendData(dst), tailEnd...)
}

func (m *Message) appendAckTimeout(dst []byte) []byte {
	return append(strconv.AppendFloat(append(dst, `"ack_timeout":`...), m.AckTimeout.Seconds(), 'f', -1, 64), ',')
}

// RetainedTail returns the tail with which later subscribers get a message to a group.
func (m *Message) RetainedTail() []byte {
	const retained = `"retained":true,`
	tail := appendField(make([]byte, 0, m.TailLen(nil)+len(retained)), tailID, &m.ID)
	tail = appendField(appendField(tail, tailGroup, &m.Group), tailEvent, &m.Event)
	tail = append(appendField(tail, tailFrom, &m.From), retained+tailData...)
	return append(m.AppendData(tail), tailEnd...)
}

// AppendData appends Data with its line breaks replaced by spaces.
func (m *Message) AppendData(dst []byte) []byte {
	dst = append(dst, m.Data...)
	if m.breaks {
		unbreak(dst[len(dst)-len(m.Data):])
	}
	return dst
}

// Multiline reports whether Data has line breaks.
func (m *Message) Multiline() bool { return m.breaks }

// ParseTail reads a tail that AppendTail has written. It allocates.
func ParseTail(tail []byte, m *Message) error { return Parse(append([]byte{'{'}, tail...), m) }

// unbreak puts a JSON value on one line. Strings hold no raw control characters, so all line breaks are white
// space.
func unbreak(b []byte) {
	for i, c := range b {
		if c == '\n' || c == '\r' {
			b[i] = ' '
		}
	}
}
