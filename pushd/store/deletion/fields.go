package deletion

import (
	"bytes"
	"encoding/json"
	"strconv"
)

// Fields are the parts of a message that decide whether it is deleted. Missing ones are empty.
type Fields struct {
	ID, User, Group, From, Event []byte
	Data                         []byte // with the brace that ends the frame
	Retained                     bool
	AckTimeout                   bool
	Chunk                        bool // of a streamed answer

	Replaced bool // the message is an edit, and has the next two fields of its first version
	Time     int64
	Place    uint64
}

// FieldsOf reads the tail of a frame (see package message). It allocates only for a string with escapes.
func FieldsOf(tail []byte) (f Fields) {
	for {
		key, rest, ok := bytes.Cut(tail, []byte(":"))
		if !ok {
			return f
		}
		if string(key) == `"data"` {
			f.Data = rest
			return f
		}
		var value []byte
		value, tail = cutValue(rest)
		switch string(key) {
		case `"id"`:
			f.ID = unquote(value)
		case `"user"`:
			f.User = unquote(value)
		case `"group"`:
			f.Group = unquote(value)
		case `"from"`:
			f.From = unquote(value)
		case `"event"`:
			f.Event = unquote(value)
		case `"chunk"`:
			f.Chunk = true
		case `"replaced"`:
			f.Replaced = true
		case `"time"`:
			f.Time, _ = strconv.ParseInt(string(value), 10, 64)
		case `"store_seq"`:
			f.Place, _ = strconv.ParseUint(string(value), 10, 64)
		case `"retained"`:
			f.Retained = true
		case `"ack_timeout"`:
			f.AckTimeout = true
		}
	}
}

// cutValue splits a text at the first comma outside a string.
func cutValue(text []byte) (value, rest []byte) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			quoted = !quoted
		case ',':
			if !quoted {
				return text[:i], text[i+1:]
			}
		}
	}
	return text, nil
}

func unquote(value []byte) []byte {
	if len(value) >= 2 && bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	var text string
	_ = json.Unmarshal(value, &text) // the node has written this JSON
	return []byte(text)
}
