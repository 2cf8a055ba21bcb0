package deletion

import (
	"encoding/json"
	"fmt"
	"testing"
	"unicode/utf8"
)

func FuzzFieldsOf(f *testing.F) {
	f.Add("m-1", "ann")
	f.Add(`a","from":"b`, `\`)
	f.Add(`"data":`, "ü<\n")
	f.Fuzz(func(t *testing.T, id, from string) {
		FieldsOf([]byte(id)) // any bytes must be safe
		if !utf8.ValidString(id) || !utf8.ValidString(from) {
			return
		}
		quotedID, _ := json.Marshal(id)
		quotedFrom, _ := json.Marshal(from)
		got := FieldsOf(fmt.Appendf(nil, `"id":%s,"group":"g","from":%s,"ack_timeout":1.5,"data":{"id":"x"}}`, quotedID, quotedFrom))
		if string(got.ID) != id || string(got.From) != from || string(got.Group) != "g" || !got.AckTimeout || string(got.Data) != `{"id":"x"}}` {
			t.Errorf("got %+v", got)
		}
	})
}
