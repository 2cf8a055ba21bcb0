package session

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// switchOver hands the connections to a new rig. The old loop first runs stopped, and then stays
// stopped with its copies of the sockets until the test ends.
func (r *rig) switchOver(stopped func()) *rig {
	r.t.Helper()
	next := startRigOn(r.t, reactor.Config{Later: true}, false, func(s *conn.Shared) { s.Clock = r.s.Clock })
	link, theirs, err1 := handover.Pair()
	messages, arrive, err2 := handover.Pair()
	if err := errors.Join(err1, err2); err != nil {
		r.t.Fatal(err)
	}
	out, in := slab.NewOutgoing(r.s.Messages, messages, handover.Format), slab.NewIncoming(next.s.Messages)
	go func() { _ = in.Run(arrive) }() // ended by out.End
	results, end := make(chan error, 2), make(chan struct{})
	r.t.Cleanup(func() {
		close(end)
		out.Close()
		for _, l := range []*handover.Link{theirs, messages, arrive} {
			l.Close()
		}
	})
	r.loop.Call(func() {
		r.table.HandOverAhead(link, out, handover.Format)
		r.table.ahead.cursor = 0 // everything is sent in the switch
		r.table.Quiesce()
		stopped()
		results <- errors.Join(r.table.HandOver(), out.End())
		<-end
		r.table.Keep()
	})
	next.loop.Call(func() {
		got, err := next.table.TakeOver(theirs, in)
		if err == nil {
			err = errors.Join(in.End(), next.table.Serve(got))
			in.Close()
		}
		results <- err
	})
	if err := errors.Join(<-results, <-results); err != nil {
		r.t.Fatal(err)
	}
	return next
}

// await waits for an event of a slot's socket. Call it on the loop.
func (r *rig) await(slot uint32, event int16) {
	for fds := []unix.PollFd{{Fd: r.table.Conns[slot].FD, Events: event}}; fds[0].Revents == 0; {
		if n, err := unix.Poll(fds, int(patience.Milliseconds())); n == 0 && err == nil {
			r.t.Errorf("slot %d has no event %d", slot, event)
			return
		}
	}
}

// The successor skims its events while it takes sockets in. It must still learn of the input
// and of the room for writing that sockets had at that time.
func TestSkimmedSocketsContinue(t *testing.T) {
	r := newRig(t)
	const n = 200
	slow := r.blocked("slow", n, 4<<10)
	talker := r.raw().upgrade("user=talker")
	for i := range skimEvery {
		r.ws(fmt.Sprint("user=idle", i))
	}
	_ = slow.SetDeadline(time.Now().Add(time.Minute))
	_ = talker.SetDeadline(time.Now().Add(time.Minute))
	read := make(chan error, 1)
	r.switchOver(func() {
		go func() { // ended by the deadline
			_, err := io.CopyN(io.Discard, slow, n*4<<10)
			read <- err
		}()
		_, _ = talker.Write(wstest.Frame(true, 0, wstest.PingOp, "there?"))
		r.await(1, unix.POLLOUT)
		r.await(2, unix.POLLIN)
	})
	if f := talker.frame(); f.Op != wstest.PongOp {
		t.Errorf("frame %d %q, want a pong", f.Op, f.Payload)
	}
	if err := <-read; err != nil {
		t.Errorf("the slow client did not get its queue: %v", err)
	}
}

// The old process closes its copies of the sockets slowly. A client that the successor drops
// meanwhile must notice at once.
func TestSuccessorHangsUpSharedSockets(t *testing.T) {
	r := newRig(t)
	c := r.raw().upgrade("user=ann")
	next := r.switchOver(func() {})
	next.do(func() { next.table.out.End(1, output.Abort, push.CloseError, "") })
	c.rest()
}
