package session

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// startPrecopy begins a pre-copy and returns the successor's end of the loop's link.
func (r *rig) startPrecopy() (successor *handover.Link, done <-chan error) {
	r.t.Helper()
	pair := func() (ours, theirs *handover.Link) {
		ours, theirs, err := handover.Pair()
		if err != nil {
			r.t.Fatal(err)
		}
		return ours, theirs
	}
	link, successor := pair()
	messages, unread := pair()
	out := slab.NewOutgoing(r.s.Messages, messages, handover.Format)
	r.do(func() { done = r.table.HandOverAhead(link, out, handover.Format) })
	r.t.Cleanup(func() {
		successor.Close()
		unread.Close()
		r.do(r.table.Keep)
		out.Close()
		messages.Close()
	})
	return successor, done
}

// The successor dies after the loop has reported its first round, and nobody has read
// that report yet.
func TestLoopSurvivesSuccessorDyingInPrecopy(t *testing.T) {
	r := newRig(t)
	c := r.ws("user=ann")
	successor, done := r.startPrecopy()
	r.eventually("the first round ends", func() bool { return len(done) == 1 })
	if err := unix.Shutdown(successor.FD, unix.SHUT_RDWR); err != nil {
		t.Fatal(err)
	}
	r.ws("user=bob") // something to send
	r.eventually("the loop notices", func() bool { return r.table.ahead.cursor == 0 })
	r.send("ann", `"still served"`, slab.Meta{})
	if got := c.read().str("data"); got != "still served" {
		t.Errorf("got %q", got)
	}
}

func TestPrecopyFailsWhenSuccessorStopsReading(t *testing.T) {
	r := newRig(t)
	_, done := r.startPrecopy()
	<-done
	r.do(func() {
		a := r.table.ahead
		a.marked = false
		a.Link.Add(handover.KindConn, make([]byte, 16<<20))
		a.moved -= int64(aheadStall)
	})
	r.eventually("the pre-copy ends", func() bool { return len(done) == 1 })
	if <-done == nil {
		t.Error("no error")
	}
}

// A loop that has sent all its connections keeps looking for changes until the switch. That is paced too.
func TestPrecopyPacesUnchangedConnections(t *testing.T) {
	r := newRig(t)
	_, done := r.startPrecopy()
	<-done
	r.do(func() {
		a := r.table.ahead
		a.Told, a.cursor, a.next = make([]uint64, rigSlots), 1, r.loop.Now()
		r.table.stepAhead()
		if looked := int(a.cursor) - 1; looked != int(handover.WorkSlice/handover.WorkLook) || a.next <= r.loop.Now() {
			t.Errorf("looked at %d slots in one turn, and pauses for %d ns", looked, a.next-r.loop.Now())
		}
	})
}

// silentOthers are nodes that never answer what they hold.
type silentOthers struct{}

func (silentOthers) Recall(router.Recall, func(*router.Recall, *router.Moved)) bool { return true }

func (silentOthers) Announce(_, _ []string, _ func(bool)) bool { return false }

// The client may have had the message on the node that it comes from. It must get neither
// a gap nor that message, and keep its position.
func TestUpgradeDoesNotRepeatMessagesToMovingClient(t *testing.T) {
	r := startRigWith(t, false, func(s *conn.Shared) { s.Others = silentOthers{} })
	c := r.raw().upgrade("user=ann&resume=1&last=other-7")
	r.send("ann", `"late copy"`, slab.Meta{})
	r.do(r.table.Quiesce)
	if f := c.frame(); f.Op != wstest.CloseOp || !strings.HasSuffix(string(f.Payload), push.CloseDrain.String()) {
		t.Errorf("frame %d %q, want a request to reconnect", f.Op, f.Payload)
	}
}
