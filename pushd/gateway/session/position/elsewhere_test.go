package position_test

import (
	"bufio"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// slowOthers know of somebody when the test says so.
type slowOthers chan func(sure bool)

func (o slowOthers) Announce(_, _ []string, then func(bool)) bool {
	o <- then
	return true
}

func TestAnswersWaitUntilOthersKnow(t *testing.T) {
	others := make(slowOthers, 1)
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Fleet.Others = others })
	c := r.Raw()
	c.Ask("user=ann")
	known := <-others
	r.Send("ann", "1", slab.Meta{})
	r.Eventually("it is offered", func() bool { return r.Conns.Totals.Offered == 1 })
	r.Do(func() {
		if r.Conns.Totals.Writes != 0 {
			t.Error("something is written")
		}
	})
	known(false)
	if frames, _ := c.Answer(); len(frames) != 2 || frames[0].Str("type") != "gap" {
		t.Errorf("%v, want a gap and the message", frames)
	}
}

// To be in a group makes positions longer.
func TestABindLeavesAFrameAloneThatIsPartlyWritten(t *testing.T) {
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = sessiontest.FollowsStore{} })
	r.SmallSendBuffers()
	c := r.RawBuffer(2048)
	c.Ask("user=ann")
	r.Eventually("it waits", r.Waiting(1))
	text := strings.Repeat("x", 60_000)
	r.Send("ann", `"`+text+`"`, slab.Meta{})
	h := r.Node.Router.Sessions("ann")[0]
	r.Eventually("a part is written", func() bool { return r.Conns.At(h).Queue.HeadOff > 0 })
	r.Do(func() { _, _ = r.Table.Move(h, "room", true) })
	frames, _ := c.Answer()
	if len(frames) != 2 || frames[0].Str("data") != text || frames[1].Str("type") != "ping" { // its position covers the room
		t.Errorf("got %.40v, want the unchanged message and a ping", frames)
	}
}

func TestPollFromAnotherNodeLosesOnlyItsMemberList(t *testing.T) {
	r := sessiontest.New(t)
	r.Node.Router.Presence.Watch("room")
	r.Node.Router.Logs.SetInFleet(true)
	first := r.WS("user=ann&resume=1&gaps=lost&subscribe=room")
	_, number, _ := strings.Cut(first.Hello.Str("pos"), "-")
	c := r.Raw()
	c.Ask("user=ann&last=other-" + number + "&gaps=lost&subscribe=room@" + first.ExpectType("position").Str("gpos"))
	r.Eventually("it waits", r.Waiting(1))
	r.Send("ann", "1", slab.Meta{})
	if frames, _ := c.Answer(); len(frames) == 0 || frames[0].Str("reason") != "presence" {
		t.Errorf("got %v, want a gap for the list first", frames)
	}
}

func TestHelloWaitsForTheSearch(t *testing.T) {
	r := sessiontest.New(t)
	r.AddSilentPeers()
	began := time.Now()
	r.WS("user=ann&resume=1&last=other-1") // returns with the hello, although the other node never responds
	if waited := time.Since(began); waited < time.Second/2 {
		t.Errorf("the hello came after %v", waited)
	}
}

func TestLogThatOverflowsDuringALoginGivesAGap(t *testing.T) {
	r := sessiontest.New(t, "replay.messages_max", "2")
	first := r.WS("user=ann&resume=1")
	r.Send("ann", "0", slab.Meta{})
	last := first.Read().Str("pos")
	answer := r.AddSlowPeers()
	c := r.WS("user=ann&resume=1&last=" + last) // it has found its user's position, and searches for that of the broadcasts
	for _, data := range []string{"1", "2", "3"} {
		r.Send("ann", data, slab.Meta{})
	}
	answer()
	c.ExpectType("gap")
	c.ExpectData("2")
	c.ExpectData("3")
}

// quickOthers need no time to learn of a login.
type quickOthers struct{}

func (quickOthers) Announce(_, _ []string, _ func(bool)) bool { return false }

// A hello that is written during a search has no sum, so the user's positions must begin before it.
func TestBroadcastAfterAnEarlyHelloGivesAGap(t *testing.T) {
	for _, closes := range []bool{false, true} {
		r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Fleet.Others = quickOthers{} })
		answer := r.AddSlowPeers()
		c := r.Raw()
		c.Send(sessiontest.Request(push.ProtoStream, "user=ann&resume=1"))
		r.Eventually("it has logged in", func() bool { return len(r.Node.Router.Sessions("ann")) == 1 })
		if closes {
			r.Do(func() {
				r.Table.Parts().Out.End(r.Node.Router.Sessions("ann")[0].Slot(), output.Graceful, push.CloseDrain, "")
			})
		}
		line, _ := bufio.NewReader(c.Response(200).Body).ReadBytes('\n')
		hello, _ := sessiontest.ParseFrame(line)
		c.Reset()
		r.Eventually("it has left", func() bool { return len(r.Node.Router.Sessions("ann")) == 0 })
		r.SendLogged("", 1)
		answer()
		r.WS("user=ann&resume=1") // another device, whose login must not be the first to count
		r.WS("user=ann&resume=1&last=" + hello.Str("pos")).ExpectType("gap")
	}
}
