package position_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// followsInbox is a lateInbox whose users follow the given groups.
type followsInbox struct {
	sessiontest.LateStore
	groups []string
}

func (in *followsInbox) Follows(string) []string {
	if in.IsOpen() {
		return in.groups
	}
	return nil
}

func TestClientThatDisconnectsBeforeJoiningItsFollowedGroups(t *testing.T) {
	type scenario struct {
		last     string // position of the first connection
		follows  []string
		peers    conn.Others
		halfOpen bool // the node does not notice the disconnect, and joins the dead connection
		wantGap  bool
	}
	f := func(name string, s scenario) {
		t.Run(name, func(t *testing.T) {
			in := &followsInbox{sessiontest.LateStore{Acks: map[string]uint64{}}, s.follows}
			r := sessiontest.StartWith(t, false, func(shared *conn.Shared) { shared.Store.Inbox, shared.Fleet.Others = in, s.peers })
			if s.peers != nil {
				r.AddEmptyPeers()
			}
			c := r.WS("user=u&resume=1" + s.last)
			if s.peers != nil && s.last != "" {
				c.ExpectType("gap") // no node knows that position
			}
			r.Send("u", "1", slab.Meta{})
			pos := c.ExpectData("1").Str("pos")
			disconnect := func() {
				c.Conn.Close()
				r.Eventually("disconnected", func() bool { return r.Table.Live() == 0 })
			}
			if !s.halfOpen {
				disconnect()
			}
			r.Do(func() {
				in.Mu.Lock()
				in.Open = true
				in.Mu.Unlock()
				r.Table.MailCame()
			})
			if s.halfOpen {
				r.Eventually("joined", func() bool { return !r.Positions.Stored().Incomplete(1, r.Conns.Conn(1)) })
				disconnect()
			}
			for _, wantGap := range []bool{s.wantGap, false} {
				c = r.WS("user=u&resume=1&last=" + pos)
				r.Send("u", "2", slab.Meta{})
				if wantGap {
					c.ExpectType("gap")
				}
				pos = c.ExpectData("2").Str("pos")
				disconnect()
			}
		})
	}
	last, news := "&last="+sessiontest.PositionOf("u", 200), []string{"news"}
	f("follower", scenario{last: last, follows: news, peers: confirmedPeers{}, wantGap: true})
	f("half-open connection", scenario{last: last, follows: news, peers: confirmedPeers{}, halfOpen: true, wantGap: true})
	f("first connection", scenario{follows: news, peers: confirmedPeers{}, wantGap: true})
	f("no follows", scenario{last: last, peers: confirmedPeers{}})
	f("quiet group on a lone node", scenario{last: last, follows: news})
}
