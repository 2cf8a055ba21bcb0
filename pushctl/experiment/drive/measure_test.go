package drive

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestStampKeepsTheSizeOfRedactedData(t *testing.T) {
	f := func(data, want string) {
		t.Helper()
		if got := string(appendStamped(nil, []byte(data), swarmKey, 7)); got != want {
			t.Errorf("%s: got %s, want %s", data, got, want)
		}
	}
	f(`"xxxxxxxxxxxxxxx"`, `{"t":7,"d":"xxx"}`)
	f(`"xx"`, `{"t":7,"d":""}`)
	f(`[1]`, `{"t":7,"d":[1]}`)
}

func TestCopiesFillPausesAndKeepBursts(t *testing.T) {
	var s spreader
	for _, ms := range []int64{0, 10, 10, 1000} {
		s.add(nil, ms*1e6, 2)
	}
	var got []int64
	for _, c := range s.waiting {
		for ; c.sent < c.total; c.sent++ {
			got = append(got, c.nextDue()/1e6)
		}
	}
	if want := []int64{50, 100, 105, 110, 110, 110, 1050, 1100}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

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
