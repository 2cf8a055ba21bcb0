// Package testframes holds one set of frames that the server's encoders have produced. The tests of every reader of
// frames use it, and clients/js reads the same file. To add a frame, extend encoders_test.go and run
//
//	go test ./internal/testsupport/testframes -update
package testframes

import (
	_ "embed"
	"encoding/json"
	"strings"
	"testing"
)

//go:embed frames.txt
var file string // each line is a name, a space and a frame

// Frame is one frame from the server.
type Frame struct {
	Name   string
	JSON   string
	fields map[string]json.RawMessage
}

// Each runs a subtest for each frame.
func Each(t *testing.T, test func(*testing.T, Frame)) {
	t.Helper()
	for line := range strings.SplitSeq(strings.TrimSuffix(file, "\n"), "\n") {
		var f Frame
		f.Name, f.JSON, _ = strings.Cut(line, " ")
		if err := json.Unmarshal([]byte(f.JSON), &f.fields); err != nil {
			t.Fatalf("frame %q: %v", f.Name, err)
		}
		t.Run(f.Name, func(t *testing.T) { test(t, f) })
	}
}

// Raw returns the JSON of a field, or "" if the frame has no such field.
func (f Frame) Raw(field string) string { return string(f.fields[field]) }

// Text returns the value of a field, or "" if the field is missing or is not a string.
func (f Frame) Text(field string) (text string) {
	_ = json.Unmarshal(f.fields[field], &text)
	return text
}

// Int returns the value of a field, or 0 if the field is missing or is not an integer.
func (f Frame) Int(field string) (n int) {
	_ = json.Unmarshal(f.fields[field], &n)
	return n
}

// Tail returns the part of a numbered frame that all its receivers share, or nil for any other frame.
func (f Frame) Tail() []byte {
	tail, numbered := strings.CutPrefix(f.JSON, `{"seq":`+f.Raw("seq")+",")
	if !numbered {
		return nil
	}
	return []byte(strings.TrimPrefix(tail, `"pos":`+f.Raw("pos")+","))
}
