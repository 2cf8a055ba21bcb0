package position_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// slowOthers know of somebody when the test says so.
type slowOthers chan func(sure bool)

func (slowOthers) Recall(replay.Request, func(*replay.Request, *replay.Snapshot)) bool { return false }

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

// recallingPeers record the requests for replay buffers.
type recallingPeers struct {
	confirmedPeers
	requests chan replay.Request
}

func (p recallingPeers) Recall(q replay.Request, _ func(*replay.Request, *replay.Snapshot)) bool {
	p.requests <- q
	return false
}

func TestPollFromAnotherNodeLosesOnlyItsMemberList(t *testing.T) {
	peers := recallingPeers{requests: make(chan replay.Request, 1)}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Fleet.Others = peers })
	r.Node.Router.Presence.Watch("room")
	c := r.Raw()
	c.Ask("user=ann&last=other-1&gaps=lost&subscribe=room@0123456789abcdef")
	if q := <-peers.requests; len(q.Groups) > 0 {
		t.Errorf("any frame to %v would cause a full gap", q.Groups)
	}
	r.Send("ann", "1", slab.Meta{})
	if frames, _ := c.Answer(); len(frames) == 0 || frames[0].Str("reason") != "presence" {
		t.Errorf("got %v, want a gap for the list first", frames)
	}
}

func TestHelloWaitsForTheRecall(t *testing.T) {
	peers := waitingPeers{finish: make(chan func(), 1)}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Fleet.Others = peers })
	began := time.Now()
	r.WS("user=ann&resume=1&last=other-1") // returns with the hello, although the other node never responds
	if waited := time.Since(began); waited < time.Second/2 {
		t.Errorf("the hello came after %v", waited)
	}
}
