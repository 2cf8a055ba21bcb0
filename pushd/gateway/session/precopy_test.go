package session_test

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// startPrecopy begins a pre-copy and returns the successor's end of the loop's link.
func startPrecopy(r *sessiontest.Rig) (successor *handover.Link, done <-chan error) {
	r.T.Helper()
	pair := func() (ours, theirs *handover.Link) {
		ours, theirs, err := handover.Pair()
		if err != nil {
			r.T.Fatal(err)
		}
		return ours, theirs
	}
	link, successor := pair()
	messages, unread := pair()
	out := slab.NewOutgoing(r.Node.Messages, messages)
	r.Do(func() { done = r.Table.HandOverAhead(link, out) })
	r.T.Cleanup(func() {
		successor.Close()
		unread.Close()
		r.Do(r.Table.Keep)
		out.Close()
		messages.Close()
	})
	return successor, done
}

// The successor dies after the loop has reported its first round, and nobody has read
// that report yet.
func TestLoopSurvivesSuccessorDyingInPrecopy(t *testing.T) {
	r := sessiontest.New(t)
	c := r.WS("user=ann")
	successor, done := startPrecopy(r)
	r.Eventually("the first round ends", func() bool { return len(done) == 1 })
	if err := unix.Shutdown(successor.FD, unix.SHUT_RDWR); err != nil {
		t.Fatal(err)
	}
	r.WS("user=bob") // something to send
	r.Eventually("the loop notices", func() bool { return r.Table.PrecopyHalted() })
	r.Send("ann", `"still served"`, slab.Meta{})
	if got := c.Read().Str("data"); got != "still served" {
		t.Errorf("got %q", got)
	}
}

func TestPrecopyFailsWhenSuccessorStopsReading(t *testing.T) {
	r := sessiontest.New(t)
	_, done := startPrecopy(r)
	<-done
	r.Do(r.Table.StallPrecopy)
	r.Eventually("the pre-copy ends", func() bool { return len(done) == 1 })
	if <-done == nil {
		t.Error("no error")
	}
}

// A loop that has sent all its connections keeps looking for changes until the switch. That is paced too.
func TestPrecopyPacesUnchangedConnections(t *testing.T) {
	r := sessiontest.New(t)
	_, done := startPrecopy(r)
	<-done
	r.Grow(sessiontest.RigSlots)
	r.Do(func() {
		looked, pause := r.Table.StepNewRound()
		if looked != int(handover.WorkSlice/handover.WorkLook) || pause <= 0 {
			t.Errorf("looked at %d slots in one turn, and pauses for %d ns", looked, pause)
		}
	})
}

// The client may have had the message on the node that it comes from. It must get neither
// a gap nor that message, and keep its position.
func TestUpgradeDoesNotRepeatMessagesToMovingClient(t *testing.T) {
	r := sessiontest.New(t)
	r.AddSilentPeers()
	c := r.Raw().Upgrade("user=ann&resume=1&last=other-7")
	r.Send("ann", `"late copy"`, slab.Meta{})
	r.Do(r.Table.Quiesce)
	if f := c.Frame(); f.Op != wstest.CloseOp || !strings.HasSuffix(string(f.Payload), push.CloseDrain.String()) {
		t.Errorf("frame %d %q, want a request to reconnect", f.Op, f.Payload)
	}
}
