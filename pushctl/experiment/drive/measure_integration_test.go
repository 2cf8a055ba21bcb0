//go:build integration

package drive

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestCompressedCopiesAreTimed(t *testing.T) {
	n, f := shadow(t, func(c *testnode.Config) { c.Knobs = map[string]string{"websocket.deflate": "on", "drain.window": "0s"} }), newFeed(t)
	d := drive(t, n, f, nil, Options{Measure: true, Amplify: 3})
	f.open(teewire.Open{Conn: 1, Users: []string{"a"}, Groups: []string{"g"}, Deflate: true})
	d.eventually("all copies are open", func(c *Counts) bool { return c.Sockets == 3 })
	f.to("a", "0")
	d.eventually("an early message is left out", func(c *Counts) bool { return c.Dropped["publish"][DropEarly] == 1 })
	d.StartMessages()
	data := `"` + strings.Repeat("x", 10_000) + `"`
	f.to("a", data)
	f.publish(teewire.Message{Group: []byte("g"), Data: []byte(data)})
	f.publish(teewire.Message{Data: []byte(data)})
	d.eventually("all messages arrive", func(c *Counts) bool { return c.Frames == 9 })
	timed := d.Timing().Latency.Count()
	c := d.finish()
	if timed != 9 || c.Published != 5 || c.Bytes > 10_000 {
		t.Errorf("%d timed, %d published, %d bytes", timed, c.Published, c.Bytes)
	}
}
