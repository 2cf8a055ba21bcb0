package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/pushfleet/pushfleet/internal/build"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

// Upgrade replaces this process with the binary that is now at its path, and keeps all connections. tell is called
// with each step, and by names the caller in the timeline. After an error the node continues unchanged. Otherwise
// the channel of Left is closed.
func (n *Node) Upgrade(by string, tell func(step string)) (u pushdapi.UpgradeStep, err error) {
	if !n.tryLockUpgrades() {
		return u, errors.New("an upgrade is in progress: wait for it to finish")
	}
	defer n.upgrading.Unlock()
	if err := n.Ready(); err != nil {
		return u, err
	}
	if os.Getpid() == 1 {
		return u, errors.New("pushd is the container's first process, so an upgrade would stop the container: start pushd under an init (docker run --init), or replace the container")
	}
	binary, _ := handover.Program() // HandOver reports the error
	if err := n.checkUpgradePath(binary); err != nil {
		return u, err
	}
	n.checker.Pause(true) // a successor would take a check for a client
	defer n.checker.Pause(false)
	n.drainer.Stop() // a successor would not continue a rebalance
	n.note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgrade from " + build.Version + " started", By: by})
	begin := time.Now()
	u, err = upgrade.HandOver(n.UpgradeConfig(), n.intro(), upgrade.Hooks{
		Progress: tell, Release: n.releaseOwned, Leaving: n.leave, Left: n.notifyLeft, CloseState: n.closeState,
		Done: func() { close(n.farewell) }})
	if err != nil {
		n.log.Error("upgrade failed, nothing has changed", "err", err)
		n.note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgrade failed", Detail: err.Error()})
		return u, fmt.Errorf("%w; the node keeps running unchanged", err)
	}
	n.private.admin.EndProbes()
	close(n.left)
	u.Seconds = time.Since(begin).Seconds()
	n.log.Info("handed over to the new process", "pid", u.PID, "connections", u.Connections, "silence_s", u.SilenceSeconds, "took_s", u.Seconds)
	return u, nil
}

// tryLockUpgrades locks n.upgrading unless an upgrade is in progress. It first waits for Start of a successor, whose
// predecessor may already have reported success.
func (n *Node) tryLockUpgrades() bool {
	n.succeeding.RLock()
	defer n.succeeding.RUnlock()
	return n.upgrading.TryLock()
}

// Left is closed when another process has taken over. This process should then call Stop and exit.
func (n *Node) Left() <-chan struct{} { return n.left }

// OnLeave sets a function that is called with the successor's process ID. Call it before Start.
func (n *Node) OnLeave(f func(pid int)) { n.onLeave = f }

// stopLeft is Stop after an upgrade.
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

// UpgradeConfig lists the parts of the node that an upgrade transfers.
func (n *Node) UpgradeConfig() upgrade.Config {
	c := upgrade.Config{Loops: &n.workers, Shared: n.shared, Broker: n.publish, Knobs: n.knobs.registry, Fleet: n.fleet,
		Events: n.events, Webhooks: n.pusher.hooks, Private: n.private.Servers, Log: n.log}
	if n.inbox != nil {
		c.Store = n.inbox
	}
	return c
}

// intro describes the clock, loops and client listeners that a successor must adopt.
func (n *Node) intro() handover.Intro {
	r := n.shared.Clock.Read()
	in := handover.Intro{Epoch: n.epoch, Started: n.started, Clock: [2]int64{r.Now, r.Mono}, Loops: n.loops, TLS: n.introduceTLS()}
	for _, c := range n.listen {
		in.Listeners = append(in.Listeners, handover.Listener{Asked: n.asked[c], Addr: c.Addr.String(), Proxy: c.Proxy, TLS: c.TLS, Inherited: c.Inherited > 0, FD: c.Inherited})
	}
	return in
}

// releaseOwned gives away the work that other nodes depend on, and returns the function that takes it back.
func (n *Node) releaseOwned() (reclaim func()) {
	n.releaseStore(context.Background())
	return n.releasePartitions(context.Background())
}

// leave marks the node as handed over.
func (n *Node) leave() {
	n.state.Store(stateLeft)
	n.closing.Store(new(time.Now()))
	for _, l := range n.listen {
		l.Unclaim()
	}
}

func (n *Node) notifyLeft(pid int) {
	if n.onLeave != nil {
		n.onLeave(pid)
	}
}

// closeState closes the parts that only one process may have open.
func (n *Node) closeState(ctx context.Context) {
	n.tap.Stop(tap.EndDrain)
	n.tuner.Close()
	n.recorder.Close("handed over to a new process in an upgrade")
	n.assessor.Close()
	n.timeline.Close()
	n.member.Close()
	n.endKeeper(ctx)
}
