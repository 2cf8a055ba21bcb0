package position_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// askedPeers are other nodes that pass each call of Quiet to the test.
type askedPeers struct {
	confirmedPeers
	asked chan func(quiet bool)
}

func (p askedPeers) Quiet(_ []string, _ time.Duration, done func(bool)) { p.asked <- done }

// expectGap sends a message to the user u, checks whether a gap precedes it, and returns its position.
func expectGap(r *sessiontest.Rig, c *sessiontest.Client, want bool) string {
	r.T.Helper()
	r.Send("u", "1", slab.Meta{})
	if want {
		c.ExpectType("gap")
	}
	return c.ExpectData("1").Str("pos")
}

func disconnect(r *sessiontest.Rig, c *sessiontest.Client) {
	c.Conn.Close()
	r.Eventually("the disconnect", func() bool { return r.Table.Live() == 0 })
}

func openStore(r *sessiontest.Rig, in *sessiontest.LateStore) {
	r.Do(func() {
		in.Mu.Lock()
		in.Open = true
		in.Mu.Unlock()
		r.Table.MailCame()
	})
}

func lateFleetRig(t *testing.T) (*sessiontest.Rig, *sessiontest.LateStore, askedPeers) {
	in := &sessiontest.LateStore{Acks: map[string]uint64{}}
	peers := askedPeers{asked: make(chan func(bool), 4)}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Inbox = in
		s.Others = peers
	})
	return r, in, peers
}

func TestLateJoinInAFleetNeedsNoGapIfTheGroupsWereQuiet(t *testing.T) {
	f := func(name, query string, quiet bool) {
		t.Run(name, func(t *testing.T) {
			r, in, peers := lateFleetRig(t)
			c := r.WS("user=u" + query)
			early := expectGap(r, c, false)
			openStore(r, in)
			respond := <-peers.asked
			respond(quiet)
			expectGap(r, c, !quiet)
			if strings.Contains(query, "last") {
				disconnect(r, c)
				c = r.WS("user=u&resume=1&last=" + early)
				expectGap(r, c, !quiet)
			}
		})
	}
	resumed := "&resume=1&last=" + sessiontest.PositionOf("u", 200)
	f("new client, quiet", "", true)
	f("new client, not quiet", "", false)
	f("resumed client, quiet", resumed, true)
	f("resumed client, not quiet", resumed, false)
}

func TestLateJoinWithoutEvidenceGivesAGap(t *testing.T) {
	query := "user=u&resume=1&last=" + sessiontest.PositionOf("u", 200)
	t.Run("this node has seen a message", func(t *testing.T) {
		r, in, _ := lateFleetRig(t)
		c := r.WS(query)
		r.Node.Router.Send([]byte("news"))
		openStore(r, in)
		c.ExpectType("gap")
	})
	t.Run("an earlier connection has waited too", func(t *testing.T) {
		r, in, _ := lateFleetRig(t)
		disconnect(r, r.WS(query))
		c := r.WS(query)
		openStore(r, in)
		c.ExpectType("gap")
	})
	t.Run("an upgrade begins before the response", func(t *testing.T) {
		r, in, peers := lateFleetRig(t)
		c := r.WS(query)
		openStore(r, in)
		respond := <-peers.asked
		r.Do(r.Table.Quiesce)
		respond(true)
		c.ExpectType("gap")
	})
}

func followOfNews(overtaken bool) store.FollowChange {
	return store.FollowChange{User: "u", In: []string{"news"}, Overtaken: func() bool { return overtaken }}
}

func TestFollowThatAMessageHasOvertaken(t *testing.T) {
	f := func(name string, follows []string, test func(*sessiontest.Rig, *sessiontest.Client, store.FollowChange) *sessiontest.Client) {
		for _, overtaken := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", overtaken), func(t *testing.T) {
				r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Inbox = sessiontest.FollowsStore{Groups: follows} })
				c := r.WS("user=u&group=other&resume=1&last=" + sessiontest.PositionOf("u", 7))
				expectGap(r, test(r, c, followOfNews(overtaken)), overtaken)
			})
		}
	}
	stay := func(r *sessiontest.Rig, c *sessiontest.Client, change store.FollowChange) *sessiontest.Client {
		r.Do(func() { r.Table.Follow(r.Conns.Handle(1), change) })
		return c
	}
	f("connected", nil, stay)
	f("the login has seen the follow first", []string{"news"}, stay)
	f("disconnected", nil, func(r *sessiontest.Rig, c *sessiontest.Client, change store.FollowChange) *sessiontest.Client {
		disconnect(r, c)
		position.CheckNewFollow(r.Node, change)
		return r.WS("user=u&group=other&resume=1&last=" + c.Hello.Str("pos"))
	})
	f("half-open connection", nil, func(r *sessiontest.Rig, c *sessiontest.Client, change store.FollowChange) *sessiontest.Client {
		stay(r, c, change)
		return r.WS("user=u&group=other&resume=1&last=" + c.Hello.Str("pos"))
	})
}

// countedUsers is the layout of a gateway, and counts the registrations of users.
type countedUsers struct {
	oneShard
	n *int
}

func (l countedUsers) Add(group bool, _ string) {
	if !group {
		*l.n++
	}
}

func (l countedUsers) Remove(group bool, _ string) {
	if !group {
		*l.n--
	}
}

type preparingStore struct{ sessiontest.FollowsStore }

func (preparingStore) Prepares() bool { return true }

func TestGatewayWatchesFollowsWhileAClientCanResume(t *testing.T) {
	registered := 0
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Inbox = preparingStore{sessiontest.FollowsStore{Groups: []string{"old"}}}
		s.Layout = func() store.Layout { return countedUsers{oneShard{reader: s.Inbox}, &registered} }
	})
	expect := func(want int) {
		t.Helper()
		got := 0
		r.Do(func() { got = registered })
		lacksOld := position.LacksFollow(r.Node, "u", []string{"old"})
		lacksNew := position.LacksFollow(r.Node, "u", []string{"old", "new"})
		if got != want || lacksOld || lacksNew != (want > 0) {
			t.Errorf("%d registrations, want %d; lacks the old follow: %t, the new one: %t", got, want, lacksOld, lacksNew)
		}
	}
	disconnect(r, r.WS("user=u"))
	expect(0)
	for range 2 {
		disconnect(r, r.WS("user=u&resume=1"))
		expect(1)
	}
	r.Do(func() { r.Positions.ExpireDepartures(math.MaxInt64) })
	expect(0)
}

// recalledPeers passes each request for a replay buffer to the test.
type recalledPeers struct {
	confirmedPeers
	requests chan replay.Request
}

func (p recalledPeers) Recall(q replay.Request, _ func(*replay.Request, *replay.Snapshot)) bool {
	p.requests <- q
	return false
}

func TestRecallNamesTheFollowedGroups(t *testing.T) {
	peers := recalledPeers{requests: make(chan replay.Request, 1)}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Inbox = sessiontest.FollowsStore{Groups: []string{"news"}}
		s.Others = peers
	})
	f := func(last string, want ...string) {
		r.WS("user=u&resume=1&last=" + last)
		if q := <-peers.requests; !slices.Equal(q.Followed, want) {
			t.Errorf("position %s: the request names %v, want %v", last, q.Followed, want)
		}
	}
	f("other-0-7-7", "news")
	f("other-0-7")
}
