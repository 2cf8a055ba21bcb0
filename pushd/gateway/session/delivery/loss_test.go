package delivery_test

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func expectOnlyGaps(r *sessiontest.Rig, c *sessiontest.Client, gaps int) (pos string) {
	r.T.Helper()
	r.Send("u", "1", slab.Meta{})
	for range gaps {
		c.ExpectType("gap")
	}
	return c.ExpectData("1").Str("pos")
}

func loseInGroup(r *sessiontest.Rig, name string) {
	group, _ := r.Node.Router.GroupLookup([]byte(name))
	r.Table.Item(&reactor.Item{Kind: reactor.KindGroup, H: reactor.ToGroup(group, 0)})
}

func TestLossesInOneTurnGiveOneGap(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u&group=small")
	for range 2 {
		r.Do(func() {
			for range 3 {
				r.Table.Item(&reactor.Item{H: r.Conns.Handle(1)})
				loseInGroup(r, "small")
			}
			r.Table.Turn()
		})
		expectOnlyGaps(r, c, 1)
	}
}

// The client may have reloaded its state before the second loss.
func TestLaterLossGivesAGapDuringALongFanOut(t *testing.T) {
	r := sessiontest.New(t, "broadcast.slice", "16")
	c := r.WS("user=u&group=small")
	for i := range 40 {
		r.WS(fmt.Sprint("group=large&user=", i))
	}
	r.Do(func() {
		loseInGroup(r, "large")
		for range 2 {
			loseInGroup(r, "small")
			r.Table.Turn()
		}
	})
	expectOnlyGaps(r, c, 2)
}

func TestGapForAllClientsIsNotRepeatedOnResume(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u&resume=1")
	r.Do(func() {
		r.Table.Item(&reactor.Item{Kind: reactor.KindAll, H: reactor.ToGroup(r.Node.Router.Send(nil).Group, 0)})
		r.Table.Turn()
	})
	reportedAt := reactor.MS(r.Node.Clock.Now())
	r.Eventually("a later clock reading", func() bool { return reactor.MS(r.Node.Clock.Now()) > reportedAt+1 })
	last := expectOnlyGaps(r, c, 1)
	c.Conn.Close()
	r.Eventually("the disconnect", func() bool { return r.Table.Live() == 0 })
	expectOnlyGaps(r, r.WS("user=u&resume=1&last="+last), 0)
}
