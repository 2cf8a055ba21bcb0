package session

import (
	"net/url"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// logged adds a message to a group's log, and returns a function that gives it to the loop.
func (r *rig) logged(group, data string, mark uint64) (post func()) {
	msg, route := r.s.Router.SendLogged([]byte(group), r.message(data, slab.Meta{}), mark)
	return func() {
		r.loop.Post([]reactor.Item{{Kind: reactor.KindGroup, H: reactor.ToGroup(route.Group, uint32(route.Tag)), Msg: msg, Pos: route.Place}})
	}
}

func TestBindStartsPositions(t *testing.T) {
	r := newRig(t)
	c := r.ws("user=u")
	c.say(`{"type":"bind","group":"room","resume":1}`)
	c.expectType("error")
	c.say(`{"type":"bind","group":"room","gpos":"0123456789abcdef"}`)
	c.expectType("error")
	c.say(`{"type":"bind","group":"room","resume":true}`)
	c.expectType("ok")
	start := c.expectType("position").str("gpos")

	first, second, third := r.logged("room", "1", 1), r.logged("room", "2", 2), r.logged("room", "3", 3)
	second() // its publisher has overtaken the first
	first()
	c.expectData("1")
	c.expectData("2")
	back := r.ws("user=u&subscribe=room@" + start) // while the third is on its way to the loop
	for _, data := range []string{"1", "2", "3"} {
		back.expectData(data)
	}
	third()
	r.logged("room", "4", 4)()
	c.expectData("3")
	if a, b := c.expectData("4"), back.expectData("4"); a.str("gpos") == "" || a.str("gpos") != b.str("gpos") {
		t.Errorf("the positions are %v and %v", a, b)
	}
	r.eventually("no subscription has state", func() bool { return len(r.table.delivery.Replays.Starting) == 0 })
}

func TestSubscribeNeedsTheRight(t *testing.T) {
	r := tokenRig(t)
	member := r.ws("subscribe=staff&token=" + url.QueryEscape("ann groups=staff binds="))
	start := member.expectType("position").str("gpos")
	r.logged("staff", "1", 1)()
	member.expectData("1")

	c := r.ws("subscribe=staff@" + start + "&subscribe=news&token=" + url.QueryEscape("bob binds=news"))
	c.expectType("error")
	if gap := c.expectType("gap"); gap.str("group") != "staff" || gap.str("reason") != "forbidden" {
		t.Errorf("frame %v", gap)
	}
	c.expectType("position")
	r.logged("staff", "2", 2)()
	r.logged("news", "3", 3)()
	c.expectData("3")
}
