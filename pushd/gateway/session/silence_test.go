package session_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// answerLate makes a client a slow one, so that it counts although the test lets it read nothing.
func answerLate(r *sessiontest.Rig, slot uint32) {
	r.Do(func() {
		now, c := r.Conns.NowMS, r.Conns.Conn(slot)
		for _, at := range []uint32{now - 2000, now} {
			r.Conns.NowMS = at
			r.Conns.Overdue(slot, c, "ping", 1000)
			r.Conns.Alive(slot, c)
		}
	})
}

func userState(r *sessiontest.Rig) (state pushdapi.UserState) {
	r.Do(func() { state = r.Node.Meters.Census.Count(r.Conns.NowMS)[0].Sampled[0].State })
	return state
}

func TestSilentClientIsOwedNothingButASlowClientIsUnserved(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "queue.messages_max", "8")
	r.Stuck("u")
	testwait.For(time.Minute).Until(t, "silence", func() bool { return userState(r) == pushdapi.UserSilent })
	before, first := measured(r, 1)
	for range 50 {
		r.Send("u", `"x"`, slab.Meta{})
	}
	r.Eventually("all messages offered", func() bool { return uint64(r.Conns.Conn(1).Queue.Seq) == first.Totals.Offered+50 })
	if after, c := measured(r, 1); after.Owed != before.Owed || after.Lost() != before.Lost() || c.SilentSeconds < 1 || c.TimeoutSeconds == 0 {
		t.Errorf("got %+v after %+v, for %+v", after, before, c)
	}
	answerLate(r, 1)
	testwait.For(time.Minute).Until(t, "an unserved user", func() bool { return userState(r) == pushdapi.UserUnserved })
}

func TestClientThatKeepsItsPositionIsUnserved(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	client := r.WS("user=u&resume=1")
	r.Send("u", "1", slab.Meta{})
	pos := client.ExpectData("1").Str("pos")
	r.Send("u", "2", slab.Meta{})
	client.ExpectData("2")
	returnsUnserved := func() bool {
		client.Conn.Close()
		r.Eventually("closed", func() bool { return r.Table.Live() == 0 })
		client = r.WS("user=u&resume=1&last=" + pos)
		client.ExpectData("2")
		_, c := measured(r, 1)
		return hasHarm(c, pushdapi.RequestDelay, pushdapi.DelayRepeated)
	}
	if returnsUnserved() {
		t.Error("the first replay counts")
	}
	testwait.For(time.Minute).Until(t, "a repeated replay", returnsUnserved)
}

func TestGapForAnUnknownGroupPositionIsNoLoss(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	r.WS("user=u&resume=1&subscribe=room@expired").ExpectType("gap")
	if totals, c := measured(r, 1); totals.Lost() != 0 || c.Harms != nil {
		t.Errorf("got %+v and %+v", totals, c.Harms)
	}
}

func TestProbeIsNoUser(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	r.WS("user=" + push.ProbeUser + "ABCDEFGH")
	if got := r.Node.Meters.Census.Count(0); len(got) != 0 {
		t.Errorf("got %+v", got)
	}
}
