package message

import (
	"cmp"
	"strings"
	"testing"
)

func TestLabels(t *testing.T) {
	f := func(in, want, except string) {
		t.Helper()
		var m, back Message
		if err := Parse([]byte(in), &m); err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %s", in, err, want)
			}
			return
		}
		tail := m.AppendTail(nil, nil)
		if string(tail) != want || len(tail) != m.TailLen(nil) {
			t.Errorf("%s: got %s (length %d), want %s", in, tail, m.TailLen(nil), want)
		}
		for _, position := range []string{"", `"gpos":"0123456789abcdef",`} {
			if got := ExceptOf([]byte(position + want)); string(got) != except {
				t.Errorf("%s: leaves out %q, want %q", position+want, got, except)
			}
		}
		back.Group, back.ID, back.Data = m.Group, m.ID, m.Data
		if err := back.ParseLabels(m.AppendLabels(nil)); err != nil || string(back.AppendTail(nil, nil)) != want {
			t.Errorf("%s: between nodes it becomes %s, %v", in, back.AppendTail(nil, nil), err)
		}
		if frame, err := ReadFrame(tail); err != nil || frame.Event != m.Event.View() || string(frame.Data) != string(m.Data) {
			t.Errorf("%s: read as %+v, %v", in, frame, err)
		}
	}
	f(`{"data":1}`, `"data":1}`, "")
	f(`{"data":1,"event":"x"}`, `"event":"x","data":1}`, "")
	f(`{"data":1,"group":"g","event":"App\\Sent","from":"ann"}`, `"group":"g","event":"App\\Sent","from":"ann","data":1}`, "")
	f(`{"data":1,"id":"7","except":"abc\/0.1f.2"}`, `"except":"abc/0.1f.2","id":"7","data":1}`, "abc/0.1f.2")
	f(`{"data":1,"except":null}`, `"data":1}`, "")
	f(`{"data":1,"except":"0.1f.2"}`, "has the invalid connection ID", "")
	f(`{"data":1,"except":"a\"b/0.1f.2"}`, "has the invalid connection ID", "")
	f(`{"data":1,"except":"abc/00.1f.2"}`, "has the invalid connection ID", "")
	f(`{"data":1,"event":""}`, "event has 0 bytes", "")
	f(`{"data":1,"retain":1}`, "retain must be true or false", "")
	f(`{"data":1,"groups":[1]}`, "groups must be an array of strings", "")
}

func TestTargetsOfRooms(t *testing.T) {
	f := func(in string, all bool, want string) {
		t.Helper()
		var m Message
		got := ""
		if err := cmp.Or(Parse([]byte(in), &m), m.CheckTarget(all)); err != nil {
			got = err.(*Error).Code
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", in, got, want)
		}
	}
	f(`{"data":1,"groups":["a","b"],"retain":true}`, true, "")
	f(`{"data":1,"groups":[]}`, true, "bad_field")
	f(`{"data":1,"groups":["a"],"group":"b"}`, false, "bad_target")
	f(`{"data":1,"user":"a","retain":true}`, false, "bad_field")
	f(`{"data":1,"retain":true}`, true, "bad_field")
	f(`{"data":1,"group":"a","retain":true,"class":"stored"}`, false, "bad_field")
}

func FuzzParseLabels(f *testing.F) {
	f.Add([]byte(`,"event":"a\n","from":"ann","except":"abc/0.1f.2"`))
	f.Fuzz(func(t *testing.T, b []byte) {
		m := Message{Data: []byte("1")}
		if m.ParseLabels(b) != nil {
			return
		}
		if _, err := ReadFrame(m.AppendTail(nil, nil)); err != nil {
			t.Errorf("%q makes an invalid frame: %v", b, err)
		}
	})
}
