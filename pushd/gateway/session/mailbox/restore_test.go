package mailbox_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A long poll ends with the gap, so the gap's position alone must lead to the restored messages.
func TestRestoreGapKeepsTheStartOfGroups(t *testing.T) {
	groupRead := func(last string) (*sessiontest.Client, store.Ask) {
		in := &busyInbox{queue: make(chan store.Ask, 10)}
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
		c := r.WS("user=u&group=news&resume=1&last=" + last)
		for {
			if read := <-in.queue; read.All != nil {
				return c, read
			}
		}
	}
	c, read := groupRead(sessiontest.PositionOf("u", 3))
	read.Got(&store.Batch{Rewound: true, Restored: true, From: 5})
	if _, read = groupRead(c.ExpectType("gap").Str("pos")); read.After != 5 {
		t.Errorf("the groups are read after %d, want 5", read.After)
	}
}
