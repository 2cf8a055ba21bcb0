package sse

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

func TestBytes(t *testing.T) {
	f := func(got []byte, want string) {
		t.Helper()
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	head, foot := Codec{}.Head(nil, &wire.Frame{Seq: 7, Pos: 3, Epoch: "k3", Tail: []byte(`"data":1}`)})
	f(head, "30\r\nid: k3-3\ndata: "+`{"seq":7,"pos":"k3-3",`)
	f([]byte(foot), "\n\n\r\n")
	head, _ = Codec{}.Head(nil, &wire.Frame{Seq: 7, Tail: []byte(`"data":1}`)})
	f(head, "1a\r\ndata: "+`{"seq":7,`)
	f(Codec{}.Ping(nil), "3\r\n:\n\n\r\n")
	f(Codec{}.Control(nil, "ok", "", []byte(`{}`)), "14\r\nevent: ok\ndata: {}\n\n\r\n")
	f(Codec{}.Control(nil, wire.TypeError, "", []byte(`{}`)), "19\r\nevent: refused\ndata: {}\n\n\r\n")
	f(Codec{}.Control(nil, "ok", "k3-3", []byte(`{}`)), "1d\r\nid: k3-3\nevent: ok\ndata: {}\n\n\r\n")
}
