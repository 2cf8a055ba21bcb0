//go:build integration

package drive

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

// What is sent between two polls waits for the second, as in production.
func TestPollsResume(t *testing.T) {
	n, f := shadow(t, nil), newFeed(t)
	d := drive(t, n, f, nil, Options{Amplify: 2, ConnsMax: 4})
	open := func(conn uint64, user string) {
		f.open(teewire.Open{Conn: conn, Proto: push.ProtoPoll, Users: []string{user}, Poll: 200 * time.Second, Resume: true})
	}
	for i := range 3 {
		open(uint64(i), "a")
		if i == 0 {
			n.Eventually("both polls", func(s *pushdapi.Stats) bool { return s.Connections.ByProto["poll"] == 2 })
			f.to("a", `1`)
		}
		d.eventually("answered", func(c *Counts) bool { return c.Frames == uint64(2*i+2) && c.Sockets == 0 && c.Ahead == 1 })
		f.close(uint64(i), push.ClosePollDone)
		f.to("a", `1`)
		d.eventually("sent to nobody", func(c *Counts) bool { return c.Replayed["publish"] == uint64(i+2) })
	}
	// Who has rested longest gives way.
	open(7, "b")
	open(8, "c")
	c := d.eventually("both open", func(c *Counts) bool { return c.Open == 2 })
	f.close(7, push.CloseGone)
	f.close(8, push.CloseGone)
	c = d.finish()
	if c.EndedThere["poll_done"] != 3 || c.Ahead != 0 || dropped(&c) != 0 {
		t.Errorf("counts %+v", c)
	}
}
