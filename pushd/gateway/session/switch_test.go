package session_test

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// switchOver hands the connections to a new rig. The old loop first runs stopped, and then stays
// stopped with its copies of the sockets until the test ends.
func switchOver(r *sessiontest.Rig, stopped func()) *sessiontest.Rig {
	r.T.Helper()
	next := sessiontest.StartOn(r.T, reactor.Config{Later: true}, false, func(s *conn.Shared) { s.Clock = r.Node.Clock })
	link, theirs, err1 := handover.Pair()
	messages, arrive, err2 := handover.Pair()
	if err := errors.Join(err1, err2); err != nil {
		r.T.Fatal(err)
	}
	out, in := slab.NewOutgoing(r.Node.Messages, messages), slab.NewIncoming(next.Node.Messages)
	go func() { _ = in.Run(arrive) }() // ended by out.End
	results, end := make(chan error, 2), make(chan struct{})
	r.T.Cleanup(func() {
		close(end)
		out.Close()
		for _, l := range []*handover.Link{theirs, messages, arrive} {
			l.Close()
		}
	})
	r.Loop.Call(func() {
		r.Table.HandOverAhead(link, out)
		r.Table.HaltPrecopy() // everything is sent in the switch
		r.Table.Quiesce()
		stopped()
		results <- errors.Join(r.Table.HandOver(), out.End())
		<-end
		r.Table.Keep()
	})
	next.Loop.Call(func() {
		got, err := next.Table.TakeOver(theirs, in)
		if err == nil {
			err = errors.Join(in.End(), next.Table.Serve(got))
			in.Close()
		}
		results <- err
	})
	if err := errors.Join(<-results, <-results); err != nil {
		r.T.Fatal(err)
	}
	return next
}

// await waits for an event of a slot's socket. Call it on the loop.
func await(r *sessiontest.Rig, slot uint32, event int16) {
	for fds := []unix.PollFd{{Fd: int32(r.Conns.Conn(slot).FD()), Events: event}}; fds[0].Revents == 0; {
		if n, err := unix.Poll(fds, int(sessiontest.Timeout.Milliseconds())); n == 0 && err == nil {
			r.T.Errorf("slot %d has no event %d", slot, event)
			return
		}
	}
}

// The successor skims its events while it takes sockets in. It must still learn of the input
// and of the room for writing that sockets had at that time.
func TestSkimmedSocketsContinue(t *testing.T) {
	r := sessiontest.New(t)
	const n = 200
	slow := r.Blocked("slow", n, 4<<10)
	talker := r.Raw().Upgrade("user=talker")
	for i := range session.SkimEvery {
		r.WS(fmt.Sprint("user=idle", i))
	}
	_ = slow.SetDeadline(time.Now().Add(time.Minute))
	_ = talker.SetDeadline(time.Now().Add(time.Minute))
	read := make(chan error, 1)
	switchOver(r, func() {
		go func() { // ended by the deadline
			_, err := io.CopyN(io.Discard, slow, n*4<<10)
			read <- err
		}()
		_, _ = talker.Write(wstest.Frame(true, 0, wstest.PingOp, "there?"))
		await(r, 1, unix.POLLOUT)
		await(r, 2, unix.POLLIN)
	})
	if f := talker.Frame(); f.Op != wstest.PongOp {
		t.Errorf("frame %d %q, want a pong", f.Op, f.Payload)
	}
	if err := <-read; err != nil {
		t.Errorf("the slow client did not get its queue: %v", err)
	}
}

// The old process closes its copies of the sockets slowly. A client that the successor drops
// meanwhile must notice at once.
func TestSuccessorHangsUpSharedSockets(t *testing.T) {
	r := sessiontest.New(t)
	c := r.Raw().Upgrade("user=ann")
	next := switchOver(r, func() {})
	next.Do(func() { next.Out.End(1, output.Abort, push.CloseError, "") })
	c.Rest()
}

func TestWaitingLoginContinuesAfterAnUpgrade(t *testing.T) {
	r, in := sessiontest.GatewayRig(t)
	c := r.Raw()
	c.Send(sessiontest.Request(push.ProtoWS, "user=u"))
	<-in.Requests
	switchOver(r, func() {})
	c.Response(101)
}
