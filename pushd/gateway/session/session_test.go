package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestEveryTransportReceivesTheSameFrames(t *testing.T) {
	r := sessiontest.New(t)
	clients := map[string]*sessiontest.Client{
		"ws":     r.WS("user=u"),
		"sse":    r.Stream("user=u", "text/event-stream"),
		"stream": r.Stream("user=u", "*/*"),
	}
	for i := 1; i <= 3; i++ {
		if n := r.Send("u", fmt.Sprint(i), slab.Meta{}); n != 3 {
			t.Fatalf("reached %d connections, want 3", n)
		}
	}
	for name, c := range clients {
		for i := 1; i <= 3; i++ {
			f := c.ExpectData(fmt.Sprint(i))
			if f.Num("seq") != i {
				t.Errorf("%s: frame %v, want seq %d", name, f, i)
			}
			if name == "sse" && f.Str("sse-id") != fmt.Sprintf("%s%d", strings.TrimSuffix(c.Hello.Str("pos"), "0"), i) {
				t.Errorf("sse: id %q for message %d after %q", f.Str("sse-id"), i, c.Hello.Str("pos"))
			}
		}
	}
}
