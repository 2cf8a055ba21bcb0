package position_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// logged adds a message to a group's log, and returns a function that gives it to the loop.
func logged(r *sessiontest.Rig, group, data string, mark uint64) (post func()) {
	msg, route := r.Node.Router.SendLogged([]byte(group), r.Message(data, slab.Meta{}), mark)
	return func() {
		r.Loop.Post([]reactor.Item{{Kind: reactor.KindGroup, H: reactor.ToGroup(route.Group, uint32(route.Tag)), Msg: msg}})
	}
}

func TestBindStartsPositions(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=u")
	c.Say(`{"type":"bind","group":"room","resume":1}`)
	c.ExpectType("error")
	c.Say(`{"type":"bind","group":"room","gpos":"0123456789abcdef"}`)
	c.ExpectType("error")
	c.Say(`{"type":"bind","group":"room","resume":true}`)
	c.ExpectType("ok")
	start := c.ExpectType("position").Str("gpos")

	first, second, third := logged(r, "room", "1", 1), logged(r, "room", "2", 2), logged(r, "room", "3", 3)
	second() // its publisher has overtaken the first
	first()
	c.ExpectData("1")
	c.ExpectData("2")
	back := r.WS("user=u&subscribe=room@" + start) // while the third is on its way to the loop
	for _, data := range []string{"1", "2", "3"} {
		back.ExpectData(data)
	}
	third()
	logged(r, "room", "4", 4)()
	c.ExpectData("3")
	if a, b := c.ExpectData("4"), back.ExpectData("4"); a.Str("gpos") == "" || a.Str("gpos") != b.Str("gpos") {
		t.Errorf("the positions are %v and %v", a, b)
	}
	r.Eventually("no subscription has state", func() bool { return !r.Positions.Logs().CatchingUp() })
}

func TestSubscribeNeedsTheRight(t *testing.T) {
	r := sessiontest.TokenRig(t)
	member := r.WS("subscribe=staff&token=" + url.QueryEscape("ann groups=staff binds="))
	start := member.ExpectType("position").Str("gpos")
	logged(r, "staff", "1", 1)()
	member.ExpectData("1")

	c := r.WS("subscribe=staff@" + start + "&subscribe=news&token=" + url.QueryEscape("bob binds=news"))
	c.ExpectType("error")
	if gap := c.ExpectType("gap"); gap.Str("group") != "staff" || gap.Str("reason") != "forbidden" {
		t.Errorf("frame %v", gap)
	}
	c.ExpectType("position")
	logged(r, "staff", "2", 2)()
	logged(r, "news", "3", 3)()
	c.ExpectData("3")
}

// A client repeats its poll after it has lost the response. It gets the message again, by its position in the group or
// by the sum in its position. With neither, it gets a gap.
func TestLostPollResponseWithAGroupMessage(t *testing.T) {
	f := func(withPosition, withSum bool, wantType string) {
		t.Helper()
		r := sessiontest.New(t)
		start := r.WS("user=other&subscribe=room").ExpectType("position").Str("gpos")
		query := "user=u&group=room"
		if withPosition {
			query = "user=u&subscribe=room@" + start
		}
		c := r.Raw()
		poll := func(publish func()) (last string) {
			c.Ask(query)
			r.Eventually("the poll waits", r.Waiting(1))
			publish()
			last = c.ExpectAnswer(1)
			r.Eventually("the poll has ended", r.Waiting(0))
			return last
		}
		last := poll(func() { r.Send("u", "1", slab.Meta{}) })
		if !withSum {
			last = r.Node.Epoch + last[strings.Index(last, "-"):]
		}
		query += "&last=" + last
		poll(func() { logged(r, "room", "1", 1)() })

		if wantType == "gap" {
			r.Send("u", "2", slab.Meta{}) // a gap alone does not end a poll
		}
		c.Ask(query)
		frames, _ := c.Answer()
		if len(frames) == 0 || frames[0].Str("type") != wantType || wantType == "" && frames[0].Num("data") != 1 {
			t.Errorf("%s: got %v, want a first frame of the type %q", query, frames, wantType)
		}
	}
	f(true, false, "")
	f(false, true, "")
	f(false, false, "gap")
}
