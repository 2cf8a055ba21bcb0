package mailbox_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/feed"
)

func TestOKWaitsForTheStore(t *testing.T) {
	for _, command := range []string{`{"type":"bind","group":"g"}`, `{"type":"login","user":"v"}`} {
		r, in := sessiontest.GatewayRig(t, "u")
		c := r.WS("user=u")
		c.Say(command)
		confirm := <-in.Requests
		for range 2 { // the turn that has taken the command is over then
			r.Do(func() {})
		}
		r.Do(func() {
			if !r.Out.HasControl(1) {
				t.Errorf("%s is answered before the store knows the name", command)
			}
		})
		confirm()
		c.ExpectType("ok")
	}
}

// oneShard is the layout of a gateway.
type oneShard struct {
	*feed.Receivers
	reader store.Reader
}

func (oneShard) ShardOf(string) store.Shard { return 0 }

func (s oneShard) Reader(store.Shard) store.Reader { return s.reader }

func (oneShard) Moves() int { return 0 }

func (oneShard) Counts() bool { return true }

func TestReceiversAreTrackedOnlyWithAStore(t *testing.T) {
	in, receivers := &sessiontest.LateStore{Acks: map[string]uint64{}}, feed.NewReceivers()
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Store.Inbox, s.Store.Layout = in, func() store.Layout { return oneShard{receivers, in} }
	})
	expect := func(want int) {
		t.Helper()
		r.Eventually(fmt.Sprint(want, " names"), func() bool { return receivers.Len() == want })
	}
	early := r.WS("user=u&group=g")
	expect(0)
	r.Do(func() {
		in.Mu.Lock()
		in.Open = true
		in.Mu.Unlock()
		r.Table.MailCame()
	})
	expect(3) // with the group that all users follow
	late := r.WS("user=v&group=g")
	expect(4)
	early.Conn.Close()
	expect(3)
	late.Conn.Close()
	expect(0)
}

func TestFollowsThatComeAfterTheHelloAreAGap(t *testing.T) {
	r, _ := sessiontest.GatewayRig(t, "u", "late")
	c := r.WS("user=u")
	r.Do(func() {
		r.Table.Follow(r.Conns.Handle(1), store.FollowChange{User: "u", In: []string{"late"}, AfterLogin: true})
	})
	c.ExpectType("gap")
}
