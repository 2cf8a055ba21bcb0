package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Timeouts for the successor.
const (
	readyTimeout  = time.Minute      // until it is ready to take over
	holdTimeout   = 5 * time.Second  // until publishers pause
	switchTimeout = 10 * time.Second // until it has taken over; clients wait meanwhile
	callerTimeout = 20 * time.Second // for the requests that are running at the switch
)

// Hooks are the calls from HandOver to its node, in this order. All must be set.
type Hooks struct {
	Progress   func(step string)       // reports each step to the operator
	Release    func() (reclaim func()) // runs before the switch; reclaim runs if the switch fails
	Leaving    func()                  // runs when the successor has the connections
	Left       func(pid int)           // runs when publishers and requests go to the successor
	CloseState func(context.Context)   // closes the files that only one process may have open; runs on another goroutine
	Done       func()                  // runs when the successor needs nothing more from this process
}

// HandOver starts the binary that is now at the path of this process, and transfers the node to it. After an error
// the node continues. Otherwise this process must abort running until Hooks.Done.
func HandOver(c Config, in handover.Intro, h Hooks) (u pushdapi.UpgradeStep, err error) {
	s := &successor{Config: c, hooks: h, ended: make(chan struct{})}
	if err = s.start(in); err == nil {
		u, err = s.switchOver()
	}
	return u, err
}

// successor is the new process, as the old process sees it.
type successor struct {
	Config
	hooks    Hooks
	cmd      *exec.Cmd
	ended    chan struct{}
	talk     *handover.Link
	messages *handover.Link
	loops    []*handover.Link
	out      *slab.Outgoing  // sends messages; set by precopy
	rings    *router.Precopy // likewise
	took     bool            // it has written KindTook
	left     atomic.Bool     // the switch is complete
}

// start starts the new process and waits until it is ready.
func (s *successor) start(in handover.Intro) error {
	program, err := handover.Program()
	if err != nil {
		return err
	}
	if handover.Running(program) {
		s.hooks.Progress("starting " + program + " (the same binary that is running)")
	} else {
		s.hooks.Progress("starting " + program)
	}
	var theirs []*handover.Link
	pair := func() *handover.Link {
		a, b, e := handover.Pair()
		if err = errors.Join(err, e); e == nil {
			theirs = append(theirs, b)
		}
		return a
	}
	s.talk, s.messages = pair(), pair()
	for range s.Loops.All {
		s.loops = append(s.loops, pair())
	}
	if err == nil {
		s.cmd, err = handover.Start(program, theirs)
	}
	for _, l := range theirs {
		l.Close()
	}
	if err != nil {
		s.close()
		return err
	}
	go s.reap() // ends with the process
	passes("old-starts")
	s.talk.Patience(readyTimeout)
	if err = s.introduce(in); err == nil {
		err = s.await(handover.KindReady)
	}
	if err != nil {
		s.kill()
		s.close()
		return err
	}
	return nil
}

// reap waits until the successor exits. After the switch it leaves the exit status to systemd, which gets it when
// this process exits. Without the status, systemd would take a crash for a clean stop, and not restart the node.
func (s *successor) reap() {
	defer close(s.ended)
	var err error = unix.EINTR
	for errors.Is(err, unix.EINTR) {
		err = unix.Waitid(unix.P_PID, s.cmd.Process.Pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
	}
	if !s.left.Load() || os.Getenv("NOTIFY_SOCKET") == "" {
		_ = s.cmd.Wait()
	}
}

// await waits for a record of the given kind from the successor.
func (s *successor) await(want handover.Kind) error {
	k, record, err := s.talk.Next()
	s.took = s.took || err == nil && k == handover.KindTook
	switch {
	case err == nil && k == want:
		return nil
	case err == nil && k == handover.KindFail:
		return handover.FailureOf(record)
	case errors.Is(err, io.EOF):
		<-s.ended
		return fmt.Errorf("the new process exited (%s): see its log", s.cmd.ProcessState)
	case errors.Is(err, syscall.EAGAIN):
		return errors.New("the new process was not ready in time: see its log")
	}
	return fmt.Errorf("the new process sent an invalid response: %w", err)
}

// kill ends the successor, and reports whether it had taken over.
func (s *successor) kill() (took bool) {
	_ = s.cmd.Process.Kill()
	<-s.ended
	for {
		k, _, err := s.talk.Next()
		if err != nil {
			break
		}
		s.took = s.took || k == handover.KindTook
	}
	return s.took
}

// forget discards the state of the transfer after a failure. The successor must be dead, and no loop may still be
// sending to it.
func (s *successor) forget() {
	s.out.Close()
	s.rings.End()
	s.close()
}

func (s *successor) close() {
	for _, l := range append(s.loops, s.talk, s.messages) {
		if l != nil {
			l.Close()
		}
	}
}

// introduce sends the successor the settings and sockets that it must adopt.
func (s *successor) introduce(in handover.Intro) (err error) {
	in.Sockets, err = s.Private.Export()
	for _, socket := range in.Sockets {
		defer unix.Close(socket.FD)
	}
	if err != nil {
		return err
	}
	return in.Say(s.talk)
}

// switchOver transfers the node. No client is served between the pause of the publishers and the end.
func (s *successor) switchOver() (u pushdapi.UpgradeStep, err error) {
	s.hooks.Progress("the new process is ready")
	passes("old-ready")
	if err := s.precopy(); err != nil {
		s.abort()
		return u, err
	}
	reclaim := s.hooks.Release()
	defer func() {
		if err != nil {
			reclaim()
		}
	}()
	if bridge := s.Shared.Bridge; bridge != nil {
		ctx, cancel := context.WithTimeout(context.Background(), holdTimeout)
		defer cancel()
		bridge.Pause(ctx)
		defer bridge.Resume() // after the switch, the loops of this process start no request
	}
	if err := s.catchUp(); err != nil { // Release can take seconds
		s.abort()
		return u, err
	}
	s.Private.Pause()
	defer s.Private.Resume()
	ctx, cancel := context.WithTimeout(context.Background(), holdTimeout)
	defer cancel()
	if err := s.Broker.Hold(ctx); err != nil {
		s.abort()
		return u, err
	}
	begin := time.Now()
	s.talk.Patience(switchTimeout)
	f, err := s.handOverRest()
	passes("old-holds")
	if err == nil { // after the loops have sent everything
		err = errors.Join(s.Events.HandOver(s.talk), s.Webhooks.HandOver(s.talk))
	}
	if err == nil {
		stuck := time.AfterFunc(switchTimeout, func() { _ = s.cmd.Process.Kill() }) // End has no timeout
		err = s.out.End()
		stuck.Stop()
		err = errors.Join(err, s.talk.Say(handover.KindEnd, nil))
	}
	passes("old-told")
	if err == nil {
		err = s.await(handover.KindTook)
	}
	silence := time.Since(begin)
	if err == nil {
		err = s.await(handover.KindStep)
	}
	if err != nil {
		verdict := resume
		if s.kill() {
			verdict = drop
			err = fmt.Errorf("%w; the new process had already taken over the connections, so they were closed", err)
		}
		f.decide(verdict)
		s.forget()
		s.Broker.Release()
		s.Events.Release()
		s.Webhooks.Release()
		return u, err
	}
	u = pushdapi.UpgradeStep{PID: s.cmd.Process.Pid, Connections: s.Shared.Counts.Open.Load(), SilenceSeconds: silence.Seconds()}
	passes("old-took")
	s.leave(func() { f.decide(leave) })
	return u, nil
}

// handOverRest stops the loops and sends all that the pre-copy has not. The state that
// loops share is read only once all of them have stopped: until then a login can still
// move a replay ring on, and the successor would give out the same positions again.
func (s *successor) handOverRest() (*frozen, error) {
	f := s.freeze()
	f.stopped.Wait()
	return f, errors.Join(s.handOver(), f.wait())
}

// precopy sends all connections, replay buffers, group logs and last values while they are in use, so that only
// their later changes have to be sent during the switch.
func (s *successor) precopy() error {
	s.out = slab.NewOutgoing(s.Shared.Messages, s.messages)
	s.talk.Before = s.out.Flush
	s.rings = s.Shared.Router.NewPrecopy(s.talk, s.out)
	var pace handover.Pace
	if _, err := s.rings.Changes(pace.Spend); err != nil {
		return err
	}
	var told []<-chan error
	for i, w := range s.Loops.All {
		if err := w.Lend(s.loops[i].FD); err != nil {
			return err
		}
		var done <-chan error
		var failed error
		err := w.Do(context.Background(), func() {
			fd, err := w.Fetch()
			if failed = err; err == nil {
				link := &handover.Link{FD: fd}
				link.Patience(switchTimeout)
				done = w.Table.HandOverAhead(link, s.out)
			}
		})
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		told = append(told, done)
	}
	for i, done := range told {
		var err error
		select {
		case err = <-done:
		case <-s.ended:
			return s.await(handover.KindStep) // returns the reason
		}
		if err == nil {
			s.loops[i].Patience(readyTimeout)
			_, _, err = s.loops[i].Reply()
			s.loops[i].Patience(switchTimeout) // the loop's link shares the socket, and with it the timeout
		}
		if err != nil {
			return fmt.Errorf("the new process did not accept the connections: %w", err)
		}
	}
	for rounds := new(handover.Rounds); ; {
		sent, err := s.rings.Changes(pace.Spend)
		if err != nil {
			return err
		}
		if rounds.Enough(sent, s.rings.Len()) {
			return nil
		}
	}
}

// catchUp sends the latest changes of logs and last values, and waits until the successor has applied all records so far.
// Otherwise clients would wait for that backlog during the switch.
func (s *successor) catchUp() error {
	s.talk.Patience(switchTimeout)
	if _, err := s.rings.Changes(handover.Unpaced); err != nil {
		return err
	}
	if err := s.talk.Say(handover.KindStep, nil); err != nil {
		return err
	}
	return s.await(handover.KindStep)
}

// abort kills the successor before the switch, and discards the pre-copy.
func (s *successor) abort() {
	s.kill()
	for _, w := range s.Loops.All {
		_ = w.Do(context.Background(), w.Table.Keep)
	}
	s.forget()
}

// handOver sends the state that does not belong to a loop.
func (s *successor) handOver() error {
	s.out.Forsake()
	l := s.talk
	for _, k := range s.Knobs.List() {
		if k.Source != sourceAdmin {
			continue // the successor reads the other sources itself
		}
		e := handover.Encode(&knobRecord{name: k.Name, value: k.Value, why: k.Why})
		if err := l.Put(handover.KindKnob, e); err != nil {
			return err
		}
	}
	for series, v := range s.Counters.Values() {
		if err := l.Put(handover.KindMetric, handover.Encode(&metricRecord{series: series, bits: math.Float64bits(v)})); err != nil {
			return err
		}
	}
	if s.Fleet != nil {
		if err := s.Fleet.HandOver(l); err != nil {
			return err
		}
	}
	err := s.Broker.HandOver(l)
	if s.Store != nil {
		err = errors.Join(err, s.Store.HandOver(l))
	}
	return errors.Join(err, s.Shared.Meters.Closed.HandOver(l), s.rings.HandOver())
}

// leave passes on the private connections one by one, closes the state on disk and sends the history. The slow
// steps run in the background.
func (s *successor) leave(loops func()) {
	s.left.Store(true)
	s.hooks.Leaving()
	var talking sync.Mutex
	s.Private.Leave(func(name string, c net.Conn, early []byte) error {
		sc, ok := c.(syscall.Conn)
		if !ok {
			return errors.New("a TLS connection cannot be handed over to the new process")
		}
		raw, err := sc.SyscallConn()
		if err != nil {
			return err
		}
		talking.Lock()
		defer talking.Unlock()
		e := handover.Encode(&callerRecord{socket: name, input: early})
		var said error
		return errors.Join(raw.Control(func(fd uintptr) { said = s.talk.Say(handover.KindCaller, e, int(fd)) }), said)
	})
	s.Broker.Leave()
	s.Events.Leave()
	s.Webhooks.Leave()
	s.hooks.Left(s.cmd.Process.Pid)
	go func() { // ended by callerTimeout
		defer s.hooks.Done()
		defer func() {
			talking.Lock() // a late request may still be moving
			defer talking.Unlock()
			s.close()
		}()
		ctx, cancel := context.WithTimeout(context.Background(), callerTimeout)
		defer cancel()
		var all, stopped sync.WaitGroup
		stopped.Go(loops)
		s.hooks.CloseState(ctx)
		talking.Lock()
		_ = s.talk.Say(handover.KindStep, nil) // the state on disk is free
		talking.Unlock()
		all.Go(func() { s.Private.Move(ctx) })
		stopped.Wait()
		_ = s.Shared.Meters.History.HandOver(func(record handover.Enc) error { // the successor states how far its history reaches
			talking.Lock()
			defer talking.Unlock()
			return s.talk.Say(handover.KindHistory, record)
		})
		all.Wait()
	}()
}
