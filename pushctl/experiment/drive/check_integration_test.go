//go:build integration

package drive

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestShadowWithOnlyTLS(t *testing.T) {
	pair := tlstest.New(t).Issue(t.TempDir(), "push.example")
	n, f := shadow(t, func(c *testnode.Config) {
		c.Listen, c.ListenTLS = nil, []string{"127.0.0.1:0"}
		c.TLS.Certs, c.TLS.Keys = []string{pair.Cert}, []string{pair.Key}
	}), newFeed(t)
	d := drive(t, n, f, nil, Options{})
	f.open(teewire.Open{Conn: 1, Users: []string{"a"}})
	f.in(1, `{"type":"login","user":"b"}`)
	n.Eventually("both users", func(s *pushdapi.Stats) bool { return s.Users == 2 })
	f.to("b", `"x"`)
	d.eventually("the message arrives", func(c *Counts) bool { return c.Frames == 1 })
}

func TestSecondReplayIsNotDroppedAsDuplicates(t *testing.T) {
	n := shadow(t, nil)
	for run := range uint64(2) {
		f := newFeed(t)
		d := drive(t, n, f, nil, Options{FreshIDs: true})
		f.open(teewire.Open{Conn: 1, Users: []string{"a"}})
		d.eventually("open", func(c *Counts) bool { return c.Open == 1 })
		for _, id := range []string{"m1", "m1", "m2"} {
			f.publish(teewire.Message{User: []byte("a"), ID: []byte(id), Data: []byte(`1`)})
		}
		d.eventually("two messages arrive", func(c *Counts) bool { return c.Frames == 2 })
		n.Eventually("one duplicate in each run", func(s *pushdapi.Stats) bool { return s.DroppedBy["duplicate"] == run+1 })
		d.finish()
	}
}
