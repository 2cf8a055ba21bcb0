package pusher

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// An event's data is any text, and a message's data is a JSON value.

// DataValue returns the message data for the text of an event: a JSON object or array on one line as it is, and
// any other text as a JSON string. DataText restores the text byte for byte.
func DataValue(text string) []byte {
	if n := len(text); n > 0 && strings.ContainsRune("{[", rune(text[0])) && strings.ContainsRune("}]", rune(text[n-1])) {
		var m message.Message // its parser also limits the nesting
		if m.SetData([]byte(text)) == nil && !m.Multiline() {
			return m.Data
		}
	}
	return wire.AppendString(nil, text)
}

// DataText returns the text of an event for a JSON value: the content of a string, or the JSON of anything else.
func DataText(value []byte) string {
	var text string
	if len(value) > 0 && value[0] == '"' && json.Unmarshal(value, &text) == nil {
		return text
	}
	return string(value)
}

// compact puts valid JSON on one line.
func compact(value []byte) []byte {
	var b bytes.Buffer
	_ = json.Compact(&b, value)
	return b.Bytes()
}
