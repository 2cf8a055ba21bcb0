package pushdapi

import (
	"net/url"
	"testing"
)

func TestProtocolIsUnderstoodOrRefused(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		s, err := ParseSelection(url.Values{"protocol": {text}}.Get)
		if s.Protocol != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", text, s.Protocol, err, want)
		}
	}
	f("WebSocket", "ws")
	f("SSE", "sse")
	f("long-polling", "poll")
	f("pusher", "pusher")
	f("mqtt", "")
	f("-", "")
}
