package pusher_test

import (
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/testnode"
)

func TestPublicChannelsCannotUseUpTheGroups(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { c.Knobs["groups.max"] = "4" })
	c := r.connect().join("a").join("b").join("c")
	c.subscribe(fields{"channel": "d"})
	if got := c.next(); !strings.Contains(got, "groups.max") {
		t.Errorf("a fourth public channel: %s", got)
	}
	r.connect().join("a").join("private-d")
}

func TestEventOfAGuestHasASender(t *testing.T) {
	r := start(t, shop+"client_events = true\n", nil)
	native, _ := dial(t, ws.Dialer{}, "ws://"+r.Client()+"/connect?user=shop:ann&group=shop:private-a")
	read := func() string {
		frame, err := readFrame(native.in)
		if err != nil {
			t.Fatal(err)
		}
		return string(frame.Payload)
	}
	read() // hello
	r.connect().join("private-a").send(fields{"event": "client-typing", "channel": "private-a", "data": fields{}})
	if got := read(); !strings.Contains(got, `"from":"shop:#`) {
		t.Errorf("the message looks like the back end's: %s", got)
	}
}
