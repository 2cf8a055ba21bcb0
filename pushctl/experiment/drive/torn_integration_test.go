//go:build integration

package drive

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// Where a file has a hole, nothing is known of the connections that are open
// then; where a tap has left a message out, all is known of them. Whoever opens
// behind it is whole.
func TestHoleOfAFile(t *testing.T) {
	n, f := shadow(t, nil), newFeed(t)
	d := drive(t, n, f, nil, Options{})
	for i := range uint64(3) {
		f.open(teewire.Open{Conn: i + 1, Users: []string{fmt.Sprint("u", i+1)}})
	}
	d.eventually("all open", func(c *Counts) bool { return c.Open == 3 })
	f.torn(teewire.Torn{Why: teewire.DropBuffer})
	d.eventually("messages are missing", func(c *Counts) bool { return c.Replayed["torn"] == 1 && c.Open == 3 && c.Torn == 0 })
	f.torn(teewire.Torn{Why: teewire.DropFile})
	d.eventually("nobody left", func(c *Counts) bool { return c.Open == 0 && c.Torn == 3 })
	f.open(teewire.Open{Conn: 4, Users: []string{"u4"}})
	f.in(1, `{"type":"ping"}`)
	f.close(2, push.CloseClient)
	d.eventually("one is new", func(c *Counts) bool { return c.Open == 1 })
	f.to("u4", `1`)
	d.eventually("it is served", func(c *Counts) bool { return c.Frames == 1 })
	c := d.finish()
	if c.Torn != 3 || c.Dropped["in"][DropTorn] != 1 || c.Dropped["close"][DropTorn] != 1 || dropped(&c) != 2 || len(c.Excluded) == 0 {
		t.Errorf("counts %+v", c)
	}
}
