package message

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testframes"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestServerFrames(t *testing.T) {
	gaps := map[string]string{
		"gap-overflow":      "gap  5 to 9, 4 messages lost (overflow)",
		"gap-last-seq":      "gap  4294967295 to 4294967295, 1 message lost (ttl)",
		"gap-replay":        "gap  messages after k3x9-1 are lost (replay)",
		"gap-no-position":   "gap  messages may be missing (replay)",
		"gap-group":         "gap  messages to group news may be missing (replay)",
		"gap-group-refused": "gap  messages to group news may be missing (forbidden)",
	}
	testframes.Each(t, func(t *testing.T, f testframes.Frame) {
		l := &listener{Options: &app.Options{Format: "table", Env: &app.Env{Out: io.Discard, Now: time.Now}}}
		got, err := l.frame([]byte(f.JSON))
		if err != nil {
			t.Fatal(err)
		}
		kind := f.Text("type")
		text, _ := frameText(got)
		if !strings.HasPrefix(text, kind) || !strings.HasSuffix(text, f.Raw("data")) || kind == "gap" && text != gaps[f.Name] {
			t.Errorf("the line is %q", text)
		}
		end, closed := got.closed()
		if l.last != f.Text("pos") || (l.seen == 1) != (kind == "") || closed != (kind == "close") || end.code != f.Int("code") ||
			l.drainAfter != time.Duration(f.Int("after_ms"))*time.Millisecond {
			t.Errorf("the listener is %+v, and its end %+v", l, end)
		}
	})
}
