package store

import (
	"bytes"
	"strconv"
	"time"
)

// AppendTail appends the tail of the message's frame: Data, with the fields time and, for a group, store_seq before
// the field data. The store assigns both values, so they cannot be part of the stored bytes. An edit has those of its
// first version already, and gets the field edited instead.
func (m *Message) AppendTail(dst []byte) []byte {
	at := bytes.Index(m.Data, []byte(`,"data":`)) // no earlier string can contain this, because its quotes are escaped
	if at < 0 || m.Time == 0 {
		return append(dst, m.Data...)
	}
	dst = append(dst, m.Data[:at]...)
	if KindOf(m.Data) == KindEdit {
		return append(strconv.AppendInt(append(dst, `,"edited":`...), m.Time, 10), m.Data[at:]...)
	}
	dst = strconv.AppendInt(append(dst, `,"time":`...), m.Time, 10)
	if m.Group {
		dst = strconv.AppendUint(append(dst, `,"store_seq":`...), m.Seq, 10)
	}
	return append(dst, m.Data[at:]...)
}

// TimeOfTail returns the time that AppendTail has written.
func TimeOfTail(tail []byte) (_ time.Time, known bool) {
	head, _, _ := bytes.Cut(tail, []byte(`,"data":`))
	_, digits, edited := bytes.Cut(head, []byte(`,"edited":`))
	if !edited {
		_, digits, _ = bytes.Cut(head, []byte(`,"time":`))
	}
	if len(digits) == 0 || KindOf(tail) == KindDeleted {
		return time.Time{}, false
	}
	digits, _, _ = bytes.Cut(digits, []byte(","))
	ms, err := strconv.ParseInt(string(digits), 10, 64)
	return time.UnixMilli(ms), err == nil
}
