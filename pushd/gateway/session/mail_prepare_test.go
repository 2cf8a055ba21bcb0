package session

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// gatewayInbox knows a name only after the test has confirmed it. Every user follows one group.
type gatewayInbox struct {
	following
	requests chan func() // each confirms the names of one call of Prepare

	mu    sync.Mutex
	known map[string]bool
}

func (g *gatewayInbox) Prepares() bool { return true }

func (g *gatewayInbox) FollowsKnown(user string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return user == "" || g.known[user]
}

func (g *gatewayInbox) Follows(user string) []string {
	if g.FollowsKnown(user) {
		return []string{"followed"}
	}
	return nil
}

func (g *gatewayInbox) Prepare(users, groups []string, ready func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	names := slices.Concat(users, groups)
	if !slices.ContainsFunc(names, func(name string) bool { return !g.known[name] }) {
		return false
	}
	g.requests <- func() {
		g.mu.Lock()
		for _, name := range names {
			g.known[name] = true
		}
		g.mu.Unlock()
		ready()
	}
	return true
}

func gatewayRig(t *testing.T, known ...string) (*rig, *gatewayInbox) {
	in := &gatewayInbox{requests: make(chan func(), 8), known: map[string]bool{"followed": true}}
	for _, name := range known {
		in.known[name] = true
	}
	return startRigWith(t, false, func(s *conn.Shared) { s.Inbox = in }), in
}

func TestHelloWaitsForTheFollows(t *testing.T) {
	r, in := gatewayRig(t)
	go func() { (<-in.requests)() }()
	c := r.ws("user=u&group=g")
	r.sendGroup("followed", "1", 0)
	c.expectData("1")
	r.eventually("no preparation is left", func() bool { return len(r.table.handshakes.Preparing) == 0 })
}

func TestOKWaitsForTheStore(t *testing.T) {
	for _, command := range []string{`{"type":"bind","group":"g"}`, `{"type":"login","user":"v"}`} {
		r, in := gatewayRig(t, "u")
		c := r.ws("user=u")
		c.say(command)
		confirm := <-in.requests
		for range 2 { // the turn that has taken the command is over then
			r.do(func() {})
		}
		r.do(func() {
			if r.table.Conns[1].CtlLen == 0 {
				t.Errorf("%s is answered before the store knows the name", command)
			}
		})
		confirm()
		c.expectType("ok")
	}
}

// oneShard is the layout of a gateway.
type oneShard struct {
	*inbox.Receivers
	reader store.Reader
}

func (oneShard) ShardOf(string) store.Shard        { return 0 }
func (s oneShard) Reader(store.Shard) store.Reader { return s.reader }
func (oneShard) Moves() int                        { return 0 }
func (oneShard) Counts() bool                      { return true }

func TestReceiversAreTrackedOnlyWithAStore(t *testing.T) {
	in, receivers := &lateInbox{acks: map[string]uint64{}}, inbox.NewReceivers()
	r := startRigWith(t, false, func(s *conn.Shared) {
		s.Inbox, s.Layout = in, func() store.Layout { return oneShard{receivers, in} }
	})
	expect := func(want int) {
		t.Helper()
		r.eventually(fmt.Sprint(want, " names"), func() bool { return receivers.Len() == want })
	}
	early := r.ws("user=u&group=g")
	expect(0)
	r.do(func() {
		in.mu.Lock()
		in.open = true
		in.mu.Unlock()
		r.table.MailCame()
	})
	expect(3) // with the group that all users follow
	late := r.ws("user=v&group=g")
	expect(4)
	early.conn.Close()
	expect(3)
	late.conn.Close()
	expect(0)
}

func TestFollowsThatComeAfterTheHelloAreAGap(t *testing.T) {
	r, _ := gatewayRig(t, "u", "late")
	c := r.ws("user=u")
	r.do(func() {
		r.table.Follow(r.table.Handle(1), store.FollowChange{User: "u", In: []string{"late"}, AfterLogin: true})
	})
	c.expectType("gap")
}
