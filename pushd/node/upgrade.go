package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/build"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/tap"
)

// Patience with a successor.
const (
	readyPatience  = time.Minute      // until it could take over
	holdPatience   = 5 * time.Second  // until publishers pause
	switchPatience = 10 * time.Second // with clients waiting, until it has taken over
	callerPatience = 20 * time.Second // with requests under way when it has
)

// Upgrade puts the program that lies where this one was started from in its place,
// with every connection and all that belongs to it. tell hears of each step. After
// an error the node goes on as if nothing had been; without one this process has
// left, and Left says so. by names the caller in the timeline.
//
// At any moment one process has the connections: the old one until the new one has
// written KindTook, which it does before it touches the first socket. So the old one
// goes on only when the new one is dead and has not written it, and the new one
// takes over, even from a dead process, as soon as it has all.
func (n *Node) Upgrade(by string, tell func(step string)) (u pushdapi.UpgradeStep, err error) {
	if !n.upgrading.TryLock() {
		return u, errors.New("an upgrade is in progress: wait for it to finish")
	}
	defer n.upgrading.Unlock()
	if err := n.Ready(); err != nil {
		return u, err
	}
	if os.Getpid() == 1 {
		return u, errors.New("pushd is the container's first process, so an upgrade would stop the container: start pushd under an init (docker run --init), or replace the container")
	}
	n.endDrain() // of some: the new program is to know its connections
	n.note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgrade from " + build.Version + " started", By: by})
	begin := time.Now()
	s, err := n.startSuccessor(tell)
	if err == nil {
		u, err = n.switchTo(s, tell)
	}
	if err != nil {
		n.log.Error("upgrade failed, nothing has changed", "err", err)
		n.note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgrade failed", Detail: err.Error()})
		return u, fmt.Errorf("%w; the node keeps running unchanged", err)
	}
	u.Seconds = time.Since(begin).Seconds()
	n.log.Info("handed over to a new program", "pid", u.PID, "connections", u.Connections, "silence_s", u.SilenceSeconds, "took_s", u.Seconds)
	return u, nil
}

// successor is the process that is to take over.
type successor struct {
	cmd      *exec.Cmd
	ended    chan struct{}
	talk     *handover.Link
	messages *handover.Link
	loops    []*handover.Link
	out      *slab.Outgoing  // messages, once it is told of connections
	rings    *router.Telling // likewise
	took     bool            // it has written KindTook
	reads    int             // the format
}

func (n *Node) startSuccessor(tell func(string)) (*successor, error) {
	program, err := handover.Program()
	if err != nil {
		return nil, err
	}
	if handover.Running(program) {
		tell("starting " + program + " (the same file as is running)")
	} else {
		tell("starting " + program)
	}
	s := &successor{ended: make(chan struct{})}
	var theirs []*handover.Link
	pair := func() *handover.Link {
		a, b, e := handover.Pair()
		if err = errors.Join(err, e); e == nil {
			theirs = append(theirs, b)
		}
		return a
	}
	s.talk, s.messages = pair(), pair()
	for range n.loops {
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
		return nil, err
	}
	go func() { // ends with the process
		_ = s.cmd.Wait()
		close(s.ended)
	}()
	passes("old-starts")
	s.talk.Patience(readyPatience)
	if err = n.introduce(s.talk); err == nil {
		err = s.await(handover.KindReady)
	}
	if err != nil {
		s.kill()
		s.close()
		return nil, err
	}
	return s, nil
}

// await waits for a word of the successor.
func (s *successor) await(want handover.Kind) error {
	k, record, err := s.talk.Next()
	s.took = s.took || err == nil && k == handover.KindTook
	switch {
	case err == nil && k == want:
		for f := handover.Read(record); k == handover.KindReady && f.Next(); {
			if f.Num == 1 {
				s.reads = int(f.Uint)
			}
		}
		return nil
	case err == nil && k == handover.KindFail:
		return fmt.Errorf("the new program cannot take over: %s", handover.TextOf(record))
	case errors.Is(err, io.EOF):
		<-s.ended
		return fmt.Errorf("the new program ended (%s): see its log", s.cmd.ProcessState)
	case errors.Is(err, syscall.EAGAIN):
		return errors.New("the new program was not ready in time: see its log")
	}
	return fmt.Errorf("the new program sent an invalid response: %w", err)
}

// kill ends the successor, and tells whether it had taken over.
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

// forget takes back what it was to get, for a node that goes on. It must be dead, and
// loops may not tell it anything any more.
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

// introduce tells the successor what it has to be like.
func (n *Node) introduce(l *handover.Link) error {
	r := n.shared.Clock.Read()
	in := handover.Intro{Epoch: n.epoch, Started: n.started, Clock: [2]int64{r.Now, r.Mono}, Loops: n.loops}
	for _, c := range n.listen {
		in.Listeners = append(in.Listeners, handover.Listener{Asked: n.asked[c], Addr: c.Addr.String(), Proxy: c.Proxy, TLS: c.TLS, Inherited: c.Inherited > 0, FD: c.Inherited})
	}
	for name, p := range n.private.open {
		fd, err := p.copy()
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		defer unix.Close(fd)
		in.Sockets = append(in.Sockets, handover.Socket{Name: name, Asked: p.asked, FD: fd})
	}
	return in.Say(l)
}

// switchTo hands all over. Meanwhile nobody is served.
func (n *Node) switchTo(s *successor, tell func(string)) (u pushdapi.UpgradeStep, err error) {
	tell("the new program is ready")
	passes("old-ready")
	if err := n.handOverAhead(s); err != nil {
		n.keep(s)
		return u, err
	}
	n.releaseStore(context.Background())
	reclaim := n.releasePartitions(context.Background())
	defer func() {
		if err != nil {
			reclaim()
		}
	}()
	for _, p := range n.private.open {
		p.callers.Pause()
		defer p.callers.Resume()
	}
	ctx, cancel := context.WithTimeout(context.Background(), holdPatience)
	defer cancel()
	if err := n.publish.Hold(ctx); err != nil {
		n.keep(s)
		return u, err
	}
	begin := time.Now()
	s.talk.Patience(switchPatience)
	f, err := n.handOverRest(s)
	passes("old-holds")
	if err == nil { // once no loop has more to tell
		err = n.events.handOver(s.talk)
	}
	if err == nil {
		stuck := time.AfterFunc(switchPatience, func() { _ = s.cmd.Process.Kill() }) // End has no timeout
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
		fate := resume
		if s.kill() {
			fate = drop
			err = fmt.Errorf("%w; it had the connections already, which are closed", err)
		}
		f.decide(fate)
		s.forget()
		n.publish.Release()
		n.events.release()
		return u, err
	}
	u = pushdapi.UpgradeStep{PID: s.cmd.Process.Pid, Connections: n.shared.Open.Load(), SilenceSeconds: silence.Seconds()}
	passes("old-took")
	n.leave(s, func() { f.decide(leave) })
	return u, nil
}

// handOverRest stops the loops and sends all that the pre-copy has not. The state that
// loops share is read only once all of them have stopped: until then a login can still
// move a replay ring on, and the successor would give out the same positions again.
func (n *Node) handOverRest(s *successor) (*frozen, error) {
	f := n.freeze()
	f.stopped.Wait()
	return f, errors.Join(n.handOver(s), f.wait())
}

// handOverAhead tells of all connections and replay rings while they are served: what
// has not changed until the switch holds nobody up.
func (n *Node) handOverAhead(s *successor) error {
	s.out = slab.NewOutgoing(n.shared.Messages, s.messages, s.reads)
	s.talk.Before = s.out.Flush
	s.rings = n.shared.Router.Tell(s.talk, s.out)
	var told []<-chan error
	for i, w := range n.workers.All {
		if err := w.Lend(s.loops[i].FD); err != nil {
			return err
		}
		var done <-chan error
		var failed error
		err := w.Do(context.Background(), func() {
			fd, err := w.Fetch()
			if failed = err; err == nil {
				link := &handover.Link{FD: fd}
				link.Patience(switchPatience)
				done = w.Table.HandOverAhead(link, s.out, s.reads)
			}
		})
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		told = append(told, done)
	}
	if err := s.rings.Rings(); err != nil {
		return err
	}
	for i, done := range told {
		var err error
		select {
		case err = <-done:
		case <-s.ended:
			return s.await(handover.KindStep) // which says why
		}
		if err == nil {
			s.loops[i].Patience(readyPatience)
			_, _, err = s.loops[i].Next()
		}
		if err != nil {
			return fmt.Errorf("the new program did not accept the connections: %w", err)
		}
	}
	return s.rings.Rings()
}

// keep has the node go on, when no switch has come of it.
func (n *Node) keep(s *successor) {
	s.kill()
	for _, w := range n.workers.All {
		_ = w.Do(context.Background(), w.Table.Keep)
	}
	s.forget()
}

// sourceAdmin is the source of knobs that were set on this node alone.
const sourceAdmin = "admin"

// handOver tells what the node has beside its loops.
func (n *Node) handOver(s *successor) error {
	s.out.Forsake()
	l := s.talk
	for _, k := range n.knobs.registry.List() {
		if k.Source != sourceAdmin {
			continue // the successor reads what the others come from
		}
		var e handover.Enc
		e.Text(1, k.Name)
		e.Text(2, k.Value)
		e.Text(3, k.Why)
		if err := l.Put(handover.KindKnob, e); err != nil {
			return err
		}
	}
	if n.fleet != nil {
		if err := n.fleet.HandOver(l); err != nil {
			return err
		}
	}
	return errors.Join(n.publish.HandOver(l), n.inbox.handOver(l), n.shared.Closed.HandOver(l), s.rings.HandOver())
}

// leave gives the private side over, connection by connection, and what only one
// process may have open. It returns when the successor can go on without this one.
func (n *Node) leave(s *successor, loops func()) {
	n.state.Store(stateLeft)
	n.closing.Store(new(time.Now()))
	var talking sync.Mutex
	for name, p := range n.private.open {
		p.callers.Begin(func(c net.Conn, early []byte) error {
			sc, ok := c.(syscall.Conn)
			if !ok {
				return errors.New("a connection with TLS stays with its process")
			}
			raw, err := sc.SyscallConn()
			if err != nil {
				return err
			}
			talking.Lock()
			defer talking.Unlock()
			var e handover.Enc
			e.Text(1, name)
			e.Bytes(2, early)
			var said error
			return errors.Join(raw.Control(func(fd uintptr) { said = s.talk.Say(handover.KindCaller, e, int(fd)) }), said)
		})
		p.release()
	}
	for _, l := range n.listen {
		l.Unclaim()
	}
	n.publish.Leave()
	n.events.leave()
	if n.onLeave != nil {
		n.onLeave(s.cmd.Process.Pid)
	}
	n.farewell = make(chan struct{})
	go func() { // ended by its patience; Stop waits for it
		defer close(n.farewell)
		defer func() {
			talking.Lock() // with a caller who has come late
			defer talking.Unlock()
			s.close()
		}()
		ctx, cancel := context.WithTimeout(context.Background(), callerPatience)
		defer cancel()
		var all, stopped sync.WaitGroup
		stopped.Go(loops)
		n.tap.Stop(tap.EndDrain)
		n.tuner.Close()
		n.recorder.Close("handed over to a new process in an upgrade")
		n.timeline.Close()
		n.endEngine()
		n.endKeeper(ctx)
		talking.Lock()
		_ = s.talk.Say(handover.KindStep, nil) // what only one may have open is free
		talking.Unlock()
		for _, p := range n.private.open {
			all.Go(func() { p.callers.Move(ctx) })
		}
		stopped.Wait()
		_ = n.shared.History.HandOver(func(record handover.Enc) error { // the successor states how far its history reaches
			talking.Lock()
			defer talking.Unlock()
			return s.talk.Say(handover.KindHistory, record)
		})
		all.Wait()
	}()
	close(n.left)
}

// Left is closed when another process has taken over: this one should Stop and end.
func (n *Node) Left() <-chan struct{} { return n.left }

// OnLeave has f called with the process that has taken over. Call it before Start.
func (n *Node) OnLeave(f func(pid int)) { n.onLeave = f }

// stopLeft is Stop when the connections are elsewhere.
func (n *Node) stopLeft(ctx context.Context) error {
	select {
	case <-n.farewell:
	case <-ctx.Done():
	}
	n.closePrivate(ctx)
	close(n.stop)
	n.running.Wait()
	return n.close()
}
