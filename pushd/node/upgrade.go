package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/pushd/api/ports"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

// successor is what a node knows of the process that takes over from it.
type successor struct {
	pid      int           // set when it has taken over
	notify   func(pid int) // see OnLeave
	serves   chan struct{} // closed when it has taken over
	finished chan struct{} // closed when it no longer needs this process
}

func newSuccessor() successor {
	return successor{notify: func(int) {}, serves: make(chan struct{}), finished: make(chan struct{})}
}

// Upgrade replaces this process with the binary that is now at its path, and keeps all connections. tell is called
// with each step, and by names the caller in the timeline. After an error the node continues unchanged. Otherwise
// the channel of Left is closed.
func (n *Node) Upgrade(by string, tell func(step string)) (u pushdapi.UpgradeStep, err error) {
	if !n.life.TryLock() {
		return u, errors.New("an upgrade is in progress: wait for it to finish")
	}
	defer n.life.Unlock()
	if err := n.Ready(); err != nil {
		return u, err
	}
	if os.Getpid() == 1 {
		return u, errors.New("pushd is the container's first process, so an upgrade would stop the container: start pushd under an init (docker run --init), or replace the container")
	}
	if err := n.checkInstalled(); err != nil {
		return u, err
	}
	n.checker.Pause(true) // a successor would take a check for a client
	defer n.checker.Pause(false)
	n.drainer.Stop() // a successor would not continue a rebalance
	n.journal.Note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgrade from " + build.Version + " started", By: by})
	begin := time.Now()
	u, err = upgrade.HandOver(n.UpgradeConfig(), n.intro(), upgrade.Hooks{
		Progress: tell,
		Release: func() (reclaim func()) {
			reclaim = n.releaseOwned(context.Background())
			passing, stop := context.WithTimeout(context.Background(), n.knobs.fleet.Silence.Get())
			defer stop()
			n.passOnLogs(passing) // the successor gets this node's own logs, but not those that it holds for others
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			n.admin.UpdateCounters(ctx.Done())
			return reclaim
		},
		Leaving: func() {
			n.life.Enter(lifecycle.HandedOver)
			n.life.BeginClosing()
			n.listeners.Unclaim()
		},
		Left:       n.successor.notify,
		CloseState: n.closeState,
		Done:       func() { close(n.successor.finished) },
	})
	if err != nil {
		return u, n.upgradeFailed(err)
	}
	n.admin.EndProbes()
	n.successor.pid = u.PID
	close(n.successor.serves)
	u.Seconds = time.Since(begin).Seconds()
	n.log.Info("handed over to the new process", "pid", u.PID, "connections", u.Connections, "silence_s", u.SilenceSeconds, "took_s", u.Seconds)
	return u, nil
}

// checkInstalled refuses a program that cannot continue with this node's state and clients.
func (n *Node) checkInstalled() error {
	binary, _ := handover.Program() // its start reports the error
	isOldest, err := upgrade.CheckRelease("the installed pushd", binary)
	if err == nil && isOldest && n.shared.Store.IssuedTickets.Load() {
		return fmt.Errorf("the installed pushd is release %s, which refuses the positions that this node has given to its clients: install the newer release again", build.Oldest)
	}
	if err == nil && isOldest && n.revocations.HasEdits() {
		return fmt.Errorf("the installed pushd is release %s, which would lose the messages that were edited: install the newer release again", build.Oldest)
	}
	if err == nil && isOldest && n.shared.Router.Answers.Open() > 0 {
		return fmt.Errorf("the installed pushd is release %s, which would lose the streamed answers that are open: install the newer release again, or wait until they have ended", build.Oldest)
	}
	if err == nil && isOldest && len(n.items.Groups.Get()) > 0 {
		return fmt.Errorf("the installed pushd is release %s, which ignores the item groups, with its rights, limits and stored last values: install the newer release again, or first run pushctl config unset groups", build.Oldest)
	}
	return err
}

// hasLastRelease reports whether another node runs release 0.9.0.
func (n *Node) hasLastRelease() bool { return n.fleet != nil && n.fleet.HasLastRelease() }

// rollbackTime is how long a node keeps its positions valid for release 0.9.0, after it has last met that release.
const rollbackTime = time.Hour

// mayMeetLastRelease implements conn.Fleet.MayMeetLastRelease.
func (n *Node) mayMeetLastRelease() bool {
	isRecent := func(at int64) bool { return at != 0 && time.Since(time.Unix(at, 0)) < rollbackTime }
	return isRecent(n.succeededLastRelease.Load()) || n.fleet != nil && isRecent(n.fleet.MetLastRelease())
}

// restart is lifecycle.Restarter.Request, unless the installed program is too old to continue with this node's state.
func (n *Node) restart(ctx context.Context, by string, dry bool) error {
	if err := n.checkInstalled(); err != nil {
		return &pushdapi.Error{Status: http.StatusConflict, Code: "restart", Message: err.Error()}
	}
	return n.restarter.Request(ctx, by, dry)
}

// upgradeFailed records the error, because a signal has no caller to return it to.
func (n *Node) upgradeFailed(err error) error {
	n.log.Error("upgrade failed, nothing has changed", "err", err)
	n.journal.Note(timeline.Event{Kind: timeline.KindUpgrade, Text: "upgrade failed", Detail: err.Error()})
	return fmt.Errorf("%w; the node keeps running unchanged", err)
}

// Left is closed when another process has taken over. This process should then call Stop and exit.
func (n *Node) Left() <-chan struct{} { return n.successor.serves }

// OnLeave sets a function that is called with the successor's process ID. Call it before Start.
func (n *Node) OnLeave(f func(pid int)) { n.successor.notify = f }

// UpgradeConfig lists the parts of the node that an upgrade transfers.
func (n *Node) UpgradeConfig() upgrade.Config {
	c := upgrade.Config{Loops: &n.loops.Loops, Shared: n.shared, Broker: n.publish, Knobs: n.knobs.registry, Fleet: n.fleet,
		Events: n.events, Webhooks: n.pusher.hooks, Private: n.ports.Servers, Counters: &n.counters, Log: n.log}
	if n.inbox != nil {
		c.Store = n.inbox
	}
	return c
}

// intro describes the clock, loops and client listeners that a successor must adopt.
func (n *Node) intro() handover.Intro {
	r := n.shared.Clock.Read()
	return handover.Intro{Epoch: n.epoch, Started: n.started, Clock: [2]int64{r.Now, r.Mono}, Loops: n.loops.Size,
		TLS: n.tlsFiles.Introduce(n.items), Listeners: n.listeners.Introduce()}
}

// closeState closes the parts whose files only one process may have open.
func (n *Node) closeState(ctx context.Context) {
	n.shared.Meters.Tap.Stop(tap.EndDrain)
	n.tuner.Close()
	n.recorder.Close("handed over to a new process in an upgrade")
	n.assessor.Close()
	n.lastValues.Close()
	n.journal.Timeline.Close()
	n.member.Close()
	n.keepers.HandOver(ctx)
}

func (n *Node) stopAfterUpgrade(ctx context.Context) error {
	select {
	case <-n.successor.finished:
	case <-ctx.Done():
	}
	n.closePorts(ctx)
	n.endGoroutines()
	return n.free()
}

// NewSuccessor is New for a process that takes over from the process at the other end of links. An error is also
// reported to that process.
func NewSuccessor(cfg config.Config, log *slog.Logger, links []*handover.Link) (*Node, error) {
	h, err := upgrade.Meet(links)
	if err != nil {
		return nil, err
	}
	cfg.Loops = h.Loops
	n, err := newNode(cfg, log, h)
	if err == nil {
		err = n.tlsFiles.CheckTakeover(n.items, h.TLS)
	}
	if err != nil {
		h.Fail(err)
	}
	return n, err
}

// takeOver gets the connections of the predecessor. If it fails, the predecessor continues unchanged.
func (n *Node) takeOver() error {
	prepare := func() error {
		isOldest, err := upgrade.CheckRelease("the running pushd", fmt.Sprintf("/proc/%d/exe", os.Getppid()))
		if err != nil {
			return err
		}
		if isOldest {
			n.succeededLastRelease.Store(time.Now().Unix())
		}
		wanted := ports.Configured(&n.cfg)
		n.ports.Inherit(n.heir.Sockets, wanted) // first: loops with descriptor tables of their own would keep copies
		if err := n.startLoops(); err != nil {
			return err
		}
		return n.ports.ListenAdded(wanted)
	}
	return n.heir.TakeOver(n.UpgradeConfig(), upgrade.Steps{Prepare: prepare, Took: n.member.Expect, Serve: n.startPorts})
}

// inheritState runs once the predecessor has called closeState.
func (n *Node) inheritState() {
	n.listeners.ClaimAdopted()
	if err := n.keepers.StartEmbedded(); err != nil {
		n.log.Error("cannot start the keeper; continuing without it", "err", err)
	}
	n.openState()
}
