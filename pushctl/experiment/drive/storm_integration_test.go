//go:build integration

package drive

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

func TestStormRetriesUntilAllAreBack(t *testing.T) {
	n := shadow(t, nil)
	f := newFeed(t)
	d := drive(t, n, f, nil, Options{Amplify: 20})
	f.open(teewire.Open{Conn: 1, Users: []string{"ann"}})
	f.open(teewire.Open{Conn: 2, Users: []string{"bob"}})
	f.in(1, `{"type":"bind","group":"g"}`)
	d.eventually("connections", func(c *Counts) bool { return c.Sockets == 40 && c.Replayed["in"] == 1 })
	allow := func(conns string) {
		if _, err := n.API.SetKnob(t.Context(), "conns.max", pushdapi.KnobSet{Value: conns}); err != nil {
			t.Fatal(err)
		}
	}
	allow("1")
	logins := d.Timing().Login.Count()
	d.StartStorm()
	d.eventually("refusals", func(*Counts) bool { return d.Storm().Retries >= 38 })
	f.close(2, push.CloseClient)
	allow("100")
	d.eventually("the return of ann", func(c *Counts) bool { return d.Storm().Missing == 0 && c.Sockets == 20 })
	if s := d.Storm(); s.Clients != 38 || s.Stayed != 2 || s.Seconds == 0 {
		t.Errorf("storm %+v", s)
	}
	if timed := d.Timing().Login.Count() - logins; timed < 18 {
		t.Errorf("only %d returns were timed", timed)
	}
	f.publish(teewire.Message{Group: []byte("g"), Data: []byte("1")})
	d.eventually("the group's message", func(c *Counts) bool { return c.Frames == 20 })
	d.finish()
}
