package session

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// slowOthers know of somebody when the test says so.
type slowOthers chan func(sure bool)

func (slowOthers) Recall(router.Recall, func(*router.Recall, *router.Moved)) bool { return false }

func (o slowOthers) Announce(_, _ []string, then func(bool)) bool {
	o <- then
	return true
}

func TestAnswersWaitUntilOthersKnow(t *testing.T) {
	others := make(slowOthers, 1)
	r := startRigWith(t, false, func(s *conn.Shared) { s.Others = others })
	c := r.raw()
	c.ask("user=ann")
	known := <-others
	r.send("ann", "1", slab.Meta{})
	r.eventually("it is offered", func() bool { return r.table.Totals.Offered == 1 })
	r.do(func() {
		if r.table.Totals.Writes != 0 {
			t.Error("something is written")
		}
	})
	known(false)
	if frames, _ := c.answer(); len(frames) != 2 || frames[0].str("type") != "gap" {
		t.Errorf("%v, want a gap and the message", frames)
	}
}

// To be in a group makes positions longer.
func TestABindLeavesAFrameAloneThatIsPartlyWritten(t *testing.T) {
	r := startRigWith(t, false, func(s *conn.Shared) { s.Inbox = following{} })
	r.smallSendBuffers()
	c := r.rawBuffer(2048)
	c.ask("user=ann")
	r.eventually("it waits", r.waiting(1))
	text := strings.Repeat("x", 60_000)
	r.send("ann", `"`+text+`"`, slab.Meta{})
	h := r.s.Router.Sessions("ann")[0]
	r.eventually("a part is written", func() bool { return r.table.At(h).Queue.HeadOff > 0 })
	r.do(func() { _, _ = r.table.Move(h, "room", true) })
	if frames, _ := c.answer(); len(frames) != 1 || frames[0].str("data") != text {
		t.Error("the message has changed")
	}
}
