package position_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// The end of a recall can change nothing but a mailbox. The successor of an upgrade would then send older positions.
func TestPrecopyNoticesAChangedMailbox(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = sessiontest.FollowsStore{} })
	r.WS("user=u&resume=1")
	r.Do(func() {
		copies := r.Conns.StartPrecopy(nil)
		defer r.Conns.StopPrecopy()
		copies.Grow()
		copies.Update(1)
		before := copies.Update(1)
		r.Positions.Stored().SetNumber(1, r.Conns.Conn(1), 5)
		if after := copies.Update(1); before != conn.Unchanged || after != conn.StateChanged {
			t.Errorf("the pre-copy reports the changes %d and %d", before, after)
		}
	})
}
