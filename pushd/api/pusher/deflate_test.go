//go:build integration

package pusher_test

import (
	"compress/flate"
	"io"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestCompression(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["websocket.deflate"] = "true" })
	var d ws.Dialer
	d.Extensions = append(d.Extensions, wsflate.DefaultParameters.Option())
	c, handshake := dial(t, d, "ws://"+r.Client()+"/app/k?protocol=7")
	if len(handshake.Extensions) != 1 {
		t.Fatalf("the response has the extensions %v", handshake.Extensions)
	}
	c.greeted().join("news")
	data := strings.Repeat("word ", 400)
	r.trigger("news", "long", data)
	frame, err := readFrame(c.in)
	if err != nil || !frame.Header.Rsv1() {
		t.Fatalf("%+v, %v", frame.Header, err)
	}
	text, err := io.ReadAll(flate.NewReader(strings.NewReader(string(frame.Payload) + "\x00\x00\xff\xff\x01\x00\x00\xff\xff")))
	if err != nil || text[0] != '{' || !strings.Contains(string(text), `"data":"`+data+`"`) {
		t.Errorf("%.100s, %v", text, err)
	}
}
