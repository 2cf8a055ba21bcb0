package position_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// A client discards a group's position with its subscription. Without a position, it would get no gap for a removal
// during its next absence.
func TestFollowerGetsThePositionAgainAfterUnbind(t *testing.T) {
	t.Parallel()
	in := &followsInbox{sessiontest.LateStore{Acks: map[string]uint64{}, Open: true}, []string{"news"}}
	r := sessiontest.StartWith(t, false, func(shared *conn.Shared) { shared.Store.Inbox = in })
	c := r.WS("user=u&resume=1&gpos=@&subscribe=news")
	next := func(kind, group string) sessiontest.Frame {
		for {
			if f := c.Read(); f.Str("type") == kind && f.Str("group") == group {
				return f
			}
		}
	}
	next("position", "news")
	r.SendLogged("news", 1)
	latest := next("", "").Str("gpos")
	c.Say(`{"type":"unbind","group":"news","ref":1}`)
	next("ok", "")
	if got := next("position", "news").Str("gpos"); got != latest || got == "" {
		t.Errorf("the position is %q, want %q", got, latest)
	}
	r.SendLogged("news", 2)
	c.ExpectData("2")
}
