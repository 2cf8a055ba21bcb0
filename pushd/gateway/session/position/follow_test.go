package position_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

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

// storeDownRig is a node of a fleet with a store that it has not reached. Its logins wait for the given time.
func storeDownRig(t *testing.T, wait time.Duration, follows ...string) (*sessiontest.Rig, *sessiontest.LateStore) {
	in := &followsInbox{sessiontest.LateStore{Acks: map[string]uint64{}}, follows}
	return sessiontest.StartWith(t, false, func(s *conn.Shared) {
		s.Store.Inbox, s.Fleet.Others, s.Store.OpenWait = in, confirmedPeers{}, wait
		s.Store.Expected = func() bool { return true }
	}), &in.LateStore
}

func TestIncompleteLoginSaysSoAndGivesAFollowerOneGap(t *testing.T) {
	f := func(name, last string, follows ...string) {
		t.Run(name, func(t *testing.T) {
			r, in := storeDownRig(t, time.Millisecond, follows...)
			c := r.WS("user=u&resume=1" + last)
			if c.Hello["incomplete"] != true {
				t.Errorf("hello %v", c.Hello)
			}
			pos := expectGap(r, c, false) // ordinary messages do not depend on the store
			openStore(r, in)
			if len(follows) > 0 {
				pos = c.ExpectType("gap").Str("pos")
			}
			r.Eventually("the login is complete", func() bool { return !r.Positions.Stored().Incomplete(1, r.Conns.Conn(1)) })
			disconnect(r, c)
			c = r.WS("user=u&resume=1&last=" + pos)
			if c.Hello["incomplete"] != nil {
				t.Errorf("hello %v", c.Hello)
			}
			expectGap(r, c, false)
		})
	}
	resumed := "&last=" + sessiontest.PositionOf("u", 200)
	f("new follower", "", "news")
	f("resuming follower", resumed, "news")
	f("new user without follows", "")
	f("resuming user without follows", resumed)
}

func TestLoginWaitsForAStoreThatIsOpening(t *testing.T) {
	r, in := storeDownRig(t, time.Hour, "news")
	checks := 0
	r.Do(func() {
		r.Node.Store.Expected = func() bool {
			checks++
			return true
		}
	})
	c := r.Raw()
	c.Ask("user=u&last=" + sessiontest.PositionOf("u", 100))
	r.Eventually("the login waits", func() bool { return checks > 1 })
	openStore(r, in)
	if frames, _ := c.Answer(); len(frames) != 1 || frames[0].Str("data") != "news" {
		t.Errorf("got %v, want only the stored message", frames)
	}
}

// A restarted node can need longer for its store than an ordinary login waits.
func TestLoginWithGroupPositionsWaitsLonger(t *testing.T) {
	r, _ := storeDownRig(t, 100*time.Millisecond, "news")
	began := time.Now()
	if c := r.WS("user=u&resume=1&gpos=news@e-0-1"); c.Hello["incomplete"] != true || time.Since(began) < 350*time.Millisecond {
		t.Errorf("hello %v after %v", c.Hello, time.Since(began))
	}
}

// failingStore knows the follows, but reads nothing.
type failingStore struct{ sessiontest.FollowsStore }

func (failingStore) Read(store.Ask) bool { return false }

func TestEmptyPollSaysIfTheStoreWasNotRead(t *testing.T) {
	f := func(name string, in conn.Inbox, expected, want bool) {
		t.Run(name, func(t *testing.T) {
			r := sessiontest.StartWith(t, false, func(s *conn.Shared) {
				s.Store.Inbox = in
				s.Store.Expected = func() bool { return expected }
			})
			c := r.Raw()
			c.Ask("user=u")
			r.Eventually("the poll waits", r.Waiting(1))
			if expected && !want {
				r.Eventually("the store is read", func() bool { return !r.Positions.Stored().Unread(1) })
			}
			r.Do(func() { r.Conns.Due(1, conn.DuePoll, time.Millisecond) })
			frames, _ := c.Answer()
			if got := len(frames) == 1 && frames[0]["incomplete"] == true; got != want {
				t.Errorf("frames %v", frames)
			}
		})
	}
	f("the store is down", failingStore{}, true, true)
	f("the store was never reached", &sessiontest.LateStore{}, true, true)
	f("the inbox is empty", sessiontest.FollowsStore{}, true, false)
	f("there is no store", &sessiontest.LateStore{}, false, false)
}

func TestFollowThatAMessageHasOvertaken(t *testing.T) {
	for _, late := range []bool{false, true} {
		for _, halfOpen := range []bool{false, true} {
			t.Run(fmt.Sprint(late, "/", halfOpen), func(t *testing.T) {
				r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = sessiontest.FollowsStore{} })
				c := r.WS("user=u&group=other&resume=1&last=" + sessiontest.PositionOf("u", 7))
				r.Do(func() {
					r.Table.Follow(r.Conns.Handle(1), store.FollowChange{User: "u", In: []string{"news"}, Late: late})
				})
				if halfOpen {
					c = r.WS("user=u&group=other&group=news&resume=1&gpos=@&last=" + c.Hello.Str("pos"))
					if frame := c.Read(); (frame.Str("type") == "gap") != late {
						t.Errorf("the first frame is %v", frame)
					}
					return
				}
				expectGap(r, c, late)
			})
		}
	}
}

// askedStore passes each read of groups to the test.
type askedStore struct {
	sessiontest.FollowsStore
	asked chan store.Ask
}

func (s askedStore) Read(q store.Ask) bool {
	if q.All != nil {
		s.asked <- q
	}
	return s.FollowsStore.Read(q)
}

func TestOnlyAFollowLimitsAGroupsReplay(t *testing.T) {
	in := askedStore{sessiontest.FollowsStore{Groups: []string{"followed", "in-token", "archive"}}, make(chan store.Ask, 8)}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
	r.SetKnob("groups.history", "archive")
	r.WS("user=u&group=in-token&resume=1&last=" + sessiontest.PositionOf("u", 3))
	if q := <-in.asked; len(q.Limited) != 1 || q.Limited[0].Group != "followed" || !slices.Equal(q.Followers, []string{"u"}) {
		t.Errorf("the read limits %v by the follows of %v", q.Limited, q.Followers)
	}
}
