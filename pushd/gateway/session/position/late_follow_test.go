package position_test

import (
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// confirmedPeers are other nodes that have confirmed all subscriptions.
type confirmedPeers struct{}

func (confirmedPeers) Announce(_, _ []string, _ func(bool)) bool { return false }

func TestFollowerThatResumesBeforeTheStoreIsOpen(t *testing.T) {
	f := func(name string, peers conn.Others, missed, wantGap bool) {
		t.Run(name, func(t *testing.T) {
			for _, reported := range []bool{false, true} { // the store reports the follow, or the mailbox finds it
				in := &sessiontest.LateStore{Acks: map[string]uint64{}}
				r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox, s.Fleet.Others = in, peers })
				if missed {
					r.SendLogged("news", 1)
				}
				c := r.WS("user=u&resume=1&last=" + sessiontest.PositionOf("u", 100))
				r.Do(func() {
					in.Mu.Lock()
					in.Open = true
					in.Mu.Unlock()
					if reported {
						r.Table.Follow(r.Conns.Handle(1), store.FollowChange{User: "u", In: []string{"news"}, Late: true})
					}
					r.Table.MailCame()
				})
				if wantGap {
					c.ExpectType("gap")
				}
				c.ExpectData("news")
			}
		})
	}
	f("alone, nothing missed", nil, false, false)
	f("alone, a message missed", nil, true, true)
	f("in a fleet", confirmedPeers{}, false, true)
}

// openingInbox opens right after the first lookup of a user's follows, once it is armed.
type openingInbox struct {
	sessiontest.LateStore
	armed atomic.Bool
}

func (in *openingInbox) Follows(user string) []string {
	groups := in.LateStore.Follows(user)
	in.Mu.Lock()
	defer in.Mu.Unlock()
	in.Open = in.armed.Load()
	return groups
}

func TestFollowsThatLoadDuringTheLogin(t *testing.T) {
	for _, missed := range []bool{false, true} {
		in := &openingInbox{LateStore: sessiontest.LateStore{Acks: map[string]uint64{}}}
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
		first := r.WS("user=u&resume=1&last=" + sessiontest.PositionOf("u", 100))
		first.Conn.Close()
		r.Eventually("disconnected", func() bool { return r.Table.Live() == 0 })
		if missed {
			r.SendLogged("news", 1)
		}
		in.armed.Store(true)
		c := r.WS("user=u&resume=1&last=" + first.Hello.Str("pos"))
		if missed {
			c.ExpectType("gap")
		}
		c.ExpectData("news")
	}
}
