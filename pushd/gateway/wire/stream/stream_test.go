package stream

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

func TestKeepAliveIsTheClients(t *testing.T) {
	f := func(p push.Proto, keep bool, want string) {
		t.Helper()
		head := string(Codec{}.Hello(nil, &wire.Request{Proto: p, KeepAlive: keep}))
		if !strings.Contains(head, "\r\nConnection: "+want+"\r\n") {
			t.Errorf("%s, keep-alive %v: head %q, want Connection: %s", p, keep, head, want)
		}
	}
	f(push.ProtoPoll, true, "keep-alive")
	f(push.ProtoPoll, false, "close")
	f(push.ProtoStream, true, "close")
}

func TestDoneIsNoGoodbye(t *testing.T) {
	if got := string(Codec{}.Close(nil, push.ClosePollDone)); got != wire.LastChunk {
		t.Errorf("Close(poll_done) = %q, want %q", got, wire.LastChunk)
	}
}
