package session_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// firstPoll returns a client between two polls, and its position.
func firstPoll(r *sessiontest.Rig, query string) (*sessiontest.Raw, string) {
	c := r.Raw()
	c.Ask(query)
	r.Eventually("poll waits", r.Waiting(1))
	r.Send("u", "1", slab.Meta{})
	last := c.ExpectAnswer(1)
	r.Eventually("poll answered", r.Waiting(0))
	return c, last
}

// hurtsOneUser reports whether status would count one user for a failure.
func hurtsOneUser(r *sessiontest.Rig, kind, reason string) bool {
	return slices.ContainsFunc(r.Node.Meters.Outcomes.Failures(), func(s pushdapi.Series) bool {
		return s.Kind == kind && s.Reason == reason && len(s.Users) == 1
	})
}

func TestPauseBetweenPollsCountsTowardsTheAge(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	c, last := firstPoll(r, "user=u")
	r.Send("u", "2", slab.Meta{})
	sent := r.Node.Clock.Now()
	const pause = pushdapi.Timely + 100*time.Millisecond
	testwait.For(time.Minute).Until(t, "a late message", func() bool { return time.Duration(r.Node.Clock.Now()-sent) > pause })
	c.Ask("user=u&last=" + last)
	c.ExpectAnswer(2)
	r.Eventually("poll answered", r.Waiting(0))
	totals, _ := measured(r, 1)
	if totals.Owed != 2 || totals.Delivered != 2 || totals.Timely > 1 || totals.AgeSeconds < 1 || !hurtsOneUser(r, pushdapi.RequestLate, "poll") {
		t.Errorf("got %+v and %+v", totals, r.Node.Meters.Outcomes.Failures())
	}
}

// Such a position is from a fleet with a node of the last release.
func TestGroupMessageBetweenPollsIsLostWithoutASum(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	member := r.WS("user=member&group=g")
	c, last := firstPoll(r, "user=u&group=g")
	r.SendLogged("g", 2)
	member.ExpectData("2")
	r.Send("u", "3", slab.Meta{})
	c.Ask("user=u&group=g&last=" + r.Node.Epoch + last[strings.Index(last, "-"):])
	if frames, _ := c.Answer(); frames[0].Str("type") != "gap" {
		t.Fatalf("got %v", frames)
	}
	r.Eventually("poll answered", r.Waiting(0))
	if totals, _ := measured(r, 1); totals.Lost() != 1 || totals.Owed != totals.Delivered+1 || !hurtsOneUser(r, pushdapi.RequestResume, "poll") {
		t.Errorf("got %+v and %+v", totals, r.Node.Meters.Outcomes.Failures())
	}
}

func TestUserStaysConnectedBetweenPolls(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	c, last := firstPoll(r, "user=u")
	r.Send("u", "2", slab.Meta{})
	c.Ask("user=u&last=" + last)
	c.ExpectAnswer(2)
	r.Eventually("poll answered", r.Waiting(0))
	var now uint32
	r.Do(func() { now = r.Conns.NowMS })
	if users := r.Node.Meters.Census.Count(now)[0].Users; users != 1 {
		t.Errorf("%d users between two polls", users)
	}
	if online := r.Node.Meters.Census.Count(now + uint32(router.ReturnTime.Milliseconds())); len(online) != 0 {
		t.Errorf("after the last poll: %+v", online)
	}
}
