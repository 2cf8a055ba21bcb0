package delivery_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// If two publishers race, the loop takes the earlier message from the group's log before its item arrives.
func TestOvertakenMessageIsPendingUntilItsFanOutEnds(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u&subscribe=room")
	c.ExpectType("position")
	logged := func(data string, mark uint64) *reactor.Item {
		msg, route := r.Node.Router.SendLogged([]byte("room"), r.Message(data, slab.Meta{}), mark)
		return &reactor.Item{Kind: reactor.KindGroup, H: reactor.ToGroup(route.Group, uint32(route.Tag)), Msg: msg}
	}
	first, second := logged("1", 1), logged("2", 2)
	outcome := r.Node.Receipts.Open()
	defer outcome.Close()
	outcome.Expect(1)
	first.Receipt = outcome.ID()
	r.Do(func() {
		r.Delivery.Item(second)
		r.Delivery.Item(first)
		if outcome.Pending() == 0 {
			t.Error("the publisher has its result before any member has the message")
		}
	})
	c.ExpectData("1")
	c.ExpectData("2")
	r.Eventually("the result is complete", func() bool { return outcome.Pending() == 0 && outcome.Counts().Delivered == 1 })
}
