package history

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testframes"
)

func TestServerFrames(t *testing.T) {
	testframes.Each(t, func(t *testing.T, f testframes.Frame) {
		var e Entry
		isMessage := e.ReadTail(f.Tail())
		if isMessage != (f.Text("type") == "" || f.Text("type") == "chunk") {
			t.Fatalf("read as a message: %v", isMessage)
		}
		got := [...]string{string(unescape(e.ID)), string(unescape(e.User)), string(unescape(e.Group))}
		if isMessage && got != [...]string{f.Text("id"), f.Text("user"), f.Text("group")} {
			t.Errorf("the ID, user and group are %q", got)
		}
	})
}
