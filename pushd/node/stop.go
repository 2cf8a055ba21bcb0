package node

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/control/drain"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
)

// Stop closes all connections gracefully, spread over drain.window. It returns when they are gone or ctx is done.
// If other nodes can take the clients, the node accepts connections until its load balancer has had time to notice.
func (n *Node) Stop(ctx context.Context) error {
	if n.hasLeft() {
		return n.stopAfterUpgrade(ctx)
	}
	if n.life.BeginStop(ctx) {
		return n.shutDown(ctx)
	}
	if n.hasLeft() { // an upgrade has finished meanwhile, so the stop is for the new process
		return errors.Join(syscall.Kill(n.successor.pid, syscall.SIGTERM), n.stopAfterUpgrade(ctx))
	}
	return nil
}

// Connections returns the number of open client connections, which shows the progress of a stop.
func (n *Node) Connections() int64 { return n.shared.Counts.Open.Load() }

func (n *Node) hasLeft() bool {
	select {
	case <-n.Left():
		return true
	default:
		return false
	}
}

// shutDown drains the clients and stops all parts of a node that has started them.
func (n *Node) shutDown(ctx context.Context) error {
	n.drainer.Stop()
	begin := time.Now()
	open := n.shared.Counts.Open.Load()
	window := n.knobs.drain.Get()
	if deadline, ok := ctx.Deadline(); ok {
		window = min(window, time.Until(deadline)*6/10)
	}
	deadline := drain.NewDeadline(begin, window)
	n.log.Info("draining", "connections", open, "window", window.Round(time.Millisecond).String())
	n.journal.Note(timeline.Event{Kind: timeline.KindNode, Text: "stopping", Detail: units.Plural(open, "connection")})
	alone := n.fleet == nil || !n.fleet.HasStandbys()
	if alone {
		n.shared.Router.End()
	}
	n.releaseOwned(ctx)
	n.nodeInfo.Gather(ctx)
	if !alone && window > 0 {
		window = n.drainer.BeforeStop(ctx, begin, window)
	}
	n.loops.Drain(ctx, window, deadline.ForClients(), conns.UsableCores())
	n.leaveFleet(ctx)
	n.tuner.Close()
	n.recorder.Close("the node stopped")
	left := n.shared.Counts.Open.Load()
	n.life.BeginClosing()
	n.loops.Stop()
	n.shared.Meters.Tap.Stop(tap.EndDrain) // after the close frames, which it mirrors
	if n.inbox != nil {
		n.inbox.FlushAcks(ctx) // while their events can still be sent
	}
	n.closeParts(ctx, deadline)
	n.endGoroutines()
	n.life.Enter(lifecycle.Stopped)
	n.journal.Stopped()
	n.assessor.Close()
	n.lastValues.Close()
	n.journal.Timeline.Close()
	n.log.Info("stopped", "connections", open, "cut_off", left, "took", time.Since(begin).Round(time.Millisecond).String())
	return n.free()
}

// closeParts sends the last events while it closes the store and the keeper, so that those wait for no webhook.
func (n *Node) closeParts(ctx context.Context, deadline drain.Deadline) {
	brief, cancel := deadline.ForBackEnds(ctx)
	defer cancel()
	var webhooks sync.WaitGroup
	webhooks.Go(func() { n.events.Close(brief, n.cfg.StateDir) })
	webhooks.Go(func() { n.pusher.hooks.Close(brief) })
	n.member.Close()
	n.keepers.Close(ctx)
	n.closePorts(brief)
	webhooks.Wait()
}

// releaseOwned gives the store's leadership and the partitions to the other nodes, so that they are not affected by a
// stop or an upgrade. It returns a function that takes the partitions back.
func (n *Node) releaseOwned(ctx context.Context) (reclaim func()) {
	if n.inbox != nil {
		n.inbox.Release(ctx)
	}
	if n.fleet == nil {
		return func() {}
	}
	n.fleet.Release(ctx)
	return n.fleet.Reclaim
}

// leaveFleet waits until other nodes hold the replay logs. It then refuses further messages, and waits
// for the outcomes of the accepted ones: without the links, a message could neither reach its receivers nor cause a gap.
func (n *Node) leaveFleet(ctx context.Context) {
	n.passOnLogs(ctx)
	n.shared.Router.End()
	if n.fleet == nil || !n.fleet.Any() {
		return
	}
	n.publish.Drain()
	ctx, cancel := context.WithTimeout(ctx, n.knobs.fleet.Silence.Get())
	defer cancel()
	if n.publish.Hold(ctx) == nil {
		n.publish.Release()
	}
}

func (n *Node) passOnLogs(ctx context.Context) {
	if n.fleet != nil && !n.fleet.PassOn(ctx) {
		n.log.Warn("the other nodes have not copied all replay logs in time, so some absent clients may get a gap")
	}
}

// abort undoes a start that failed half way.
func (n *Node) abort() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	n.member.Close()
	n.keepers.Close(ctx)
	n.closePorts(ctx)
	n.loops.Stop()
	n.loops.Wait()
	n.listeners.Release()
	n.events.Leave()
	n.pusher.hooks.Leave()
	n.free()
}

func (n *Node) endGoroutines() {
	close(n.stop)
	n.running.Wait()
	n.loops.Wait()
}

// free releases the memory of a node whose goroutines have ended.
func (n *Node) free() error {
	if n.fleet != nil {
		n.fleet.Close()
	}
	n.shared.TLS.Wait()
	err := n.loops.Close()
	n.figures.Close()
	n.listeners.Unclaim()
	return errors.Join(err, n.shared.Meters.History.Close(), n.shared.Router.Close(), n.shared.Messages.Close())
}
