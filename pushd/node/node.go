// Package node wires one gateway node together. It is the only room that knows
// all others, and it holds no state of the process: several nodes live in one
// test process.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/build"
	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/pulse"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/internal/units"
	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/public"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/nodeinfo"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/converge"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/control/drain"
	"github.com/pushfleet/pushfleet/pushd/control/membership"
	"github.com/pushfleet/pushfleet/pushd/control/storage/erase"
	"github.com/pushfleet/pushfleet/pushd/control/storage/shards"
	"github.com/pushfleet/pushfleet/pushd/control/tune"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/gateway/tickets"
	"github.com/pushfleet/pushfleet/pushd/observe/assess"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
	"github.com/pushfleet/pushfleet/pushd/observe/recorder"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

// Node is one gateway. Make it with New, then Start and Stop it once.
type Node struct {
	acks atomic.Uint64 // see pushdapi.HealthInput

	cfg      config.Config
	log      *slog.Logger
	knobs    knobs
	changed  *knob.Changed
	settings map[string]string // see config.Shared
	started  time.Time
	state    atomic.Int32
	closing  atomic.Pointer[time.Time] // since when the process closes its loops and its store; or nil
	loops    int
	slots    int // connections a loop has room for
	listen   []*reactor.Listener
	release  func() // gives up the addresses that are held until the loops listen; or nil
	shared   *conn.Shared
	tokens   *auth.JWT // nil: clients name themselves
	workers  figures.Loops
	figures  *figures.Taker
	conns    conns.Conns
	running  sync.WaitGroup
	private  privateSide
	public   *public.Server // nil without --api-on-client-port
	tlsFiles tlsFiles
	tap      *tap.Tap
	publish  *broker.Broker
	api      *api.Server
	tuner    *tune.Tuner
	recorder *recorder.Recorder
	quota    conns.QuotaGauge
	memory   conns.MemoryGauge // used only while a sample is taken
	timeline *timeline.Log
	epoch    string // of this start
	keeper   following
	member   *membership.Member
	inbox    *shards.Store // nil while there can be none
	fleet    *fleet.Fleet  // nil: the node stands alone
	events   *events.Feeds
	backEnds map[string]events.Target // of the node's own configuration, by application
	config   *distributed.Items
	converge *converge.Settings // see buildSettings
	restored atomic.Bool        // see restoreProblem
	pusher   pusherSide
	eraser   *erase.Eraser
	asker    *ask.Asker
	bearers  *access.Book // that open the API; nil without one

	planted planted // trouble, in builds for tests

	stop chan struct{} // closed when housekeeping is to end

	asked      map[*reactor.Listener]string // its address as configured
	heir       *upgrade.Predecessor         // nil but for a successor
	upgrading  sync.Mutex
	succeeding sync.RWMutex // held while a successor starts
	onLeave    func(pid int)
	left       chan struct{} // closed when a successor has taken over
	farewell   chan struct{} // closed when this process is of no more use
	drainer    *drain.Drainer
	checker    *selfprobe.Checker
	assessor   *assess.Assessor
	tickets    *tickets.Ring
	nodeInfo   *nodeinfo.Exchange
	restart    chan string
	probeUser  string // as whom the node connects to itself; "" if it does not
}

// States of a node.
const (
	stateNew int32 = iota
	stateServing
	stateDraining
	stateStopped
	stateLeft
)

var stateNames = [...]string{"starting", "serving", "draining", "stopped", "handed over"}

// bundleTop is how many of the worst connections a bundle of the recorder names.
const bundleTop = 20

// fdReserve is what a process needs beside client connections.
const fdReserve = 512

// New prepares a node; nothing is opened yet except memory. cfg must have been
// checked.
func New(cfg config.Config, log *slog.Logger) (*Node, error) { return newNode(cfg, log, nil) }

func newNode(cfg config.Config, log *slog.Logger, h *upgrade.Predecessor) (*Node, error) {
	n := &Node{cfg: cfg, log: log, stop: make(chan struct{}), left: make(chan struct{}), farewell: make(chan struct{}), restart: make(chan string, 1), loops: cfg.Loops, heir: h,
		asked: map[*reactor.Listener]string{}, epoch: push.NewEpoch(), timeline: timeline.NewLog(log)}
	if h != nil {
		n.epoch, n.started = h.Epoch, h.Started
	}
	if n.loops <= 0 {
		n.loops = min(runtime.NumCPU(), runtime.GOMAXPROCS(0)) // a CPU quota allows less than the cores
	}
	if n.loops > push.LoopMax+1 {
		return nil, fmt.Errorf("cannot run %d event loops: the maximum is %d", n.loops, push.LoopMax+1)
	}
	fds, err := fdLimit()
	if err != nil {
		return nil, err
	}
	room := fds - min(fdReserve, fds/4)
	connsMax := room
	if cfg.UnshareFiles {
		connsMax = room * int64(n.loops)
	}
	n.slots = int(min(room+min(handshake.RefusedMax, fds/16), push.SlotMax-1))
	n.knobs = newKnobs(min(connsMax, 1<<24))
	n.knobs.queue.Apps = apps.New(n.knobs.registry, cfg.AppNames())
	if err := tune.FitMemory(n.knobs.registry, cfg.MemoryLimit); err != nil {
		return nil, err
	}
	if err := tune.SetStart(n.knobs.registry, os.Getenv, cfg.LogLevel); err != nil {
		return nil, err
	}
	if _, err := n.knobs.registry.SetMany(cfg.Knobs, config.KnobSource, ""); err != nil {
		return nil, err
	}
	n.knobs.started = n.knobs.registry.List()
	n.settings = cfg.Shared(n.knobs.registry)
	if cfg.API.On() || cfg.API.OnClientPort {
		n.bearers = access.NewBook(cfg.TokensPath(), log)
	}
	if err := n.openTLSFiles(); err != nil {
		return nil, err
	}
	n.buildFleet()
	if err := n.buildMember(); err != nil {
		return nil, err
	}
	if err := n.openConfig(); err != nil {
		return nil, err
	}
	if err := n.buildKeeper(); err != nil {
		return nil, err
	}
	n.buildSettings()
	n.changed = knob.NewChanged(n.knobs.registry)
	if err := n.build(); err != nil {
		return n, err
	}
	n.useConfig()
	return n, nil
}

func fdLimit() (int64, error) {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		return 0, fmt.Errorf("descriptor limit: %w", err)
	}
	return int64(min(r.Cur, 1<<24)), nil
}

// Start opens all listeners and returns when the node serves.
func (n *Node) Start(ctx context.Context) error {
	open := n.open
	if n.heir != nil {
		n.succeeding.Lock()
		defer n.succeeding.Unlock()
		open = n.succeed
	}
	if err := open(); err != nil {
		n.abort()
		return err
	}
	n.tuner.Start()
	if n.heir != nil {
		first := n.workers.All[0]
		_ = first.Do(ctx, first.Table.Meter().Upgraded) // who is stopped already need not count
	}
	n.running.Add(1)
	go n.housekeep()                                 // ended by Stop
	n.running.Go(func() { n.figures.Watch(n.stop) }) // likewise
	n.running.Go(func() { n.publish.TellPresence(n.stop) })
	n.running.Go(func() { n.publish.PublishForClients(n.stop) })
	n.running.Go(func() { n.pusher.counts.Run(n.stop) })
	if n.tokens != nil {
		n.running.Go(func() { n.tokens.Watch(n.stop) }) // likewise
	}
	n.running.Go(func() { n.config.Watch(n.stop) })
	if n.bearers != nil && n.cfg.TokensFromFile() && n.cfg.TokensPath() != "" {
		n.running.Go(func() { n.bearers.Follow(n.stop) })
	}
	if n.heir != nil {
		n.running.Go(func() { n.heir.Finish(n.openState) }) // ended by the predecessor
	} else {
		n.startAlone()
		if n.release != nil {
			n.member.Await(ctx, n.inbox.Keeps)
			n.member.StopExpecting(ctx)
			if err := n.listenForClients(); err != nil {
				n.state.Store(stateDraining)
				return errors.Join(err, n.shutDown(ctx))
			}
		}
	}
	n.state.Store(stateServing)
	n.running.Go(func() { n.checker.Run(n.stop) })
	n.running.Go(func() { n.assessor.Run(n.stop) })
	if n.shared.TLS != nil {
		n.running.Go(func() { n.tickets.Share(n.stop, n.askFirstPeer) })
	}
	n.running.Go(n.nodeInfo.Start(n.stop))
	if n.converge != nil {
		n.running.Go(func() { n.converge.Run(n.stop) })
	}
	n.log.Info("serving", "node", n.cfg.NodeName, "clients", n.ClientAddrs(), "private", n.PrivateAddr(), "api", n.private.api, "health", n.private.health,
		"admin", n.cfg.AdminSocket, "loops", n.loops, "conns_max", n.knobs.session.ConnsMax.Get(), "auth", n.cfg.Auth,
		"keeper", n.keepers(), "shadow", n.cfg.Shadow)
	return nil
}

// open takes all addresses, and the state of the keeper inside.
func (n *Node) open() error {
	n.started = time.Now()
	n.events.Start()
	n.pusher.hooks.Start()
	if err := n.startLoops(); err != nil {
		return err
	}
	n.member.Expect()
	if err := n.startPrivate(); err != nil {
		return err
	}
	return n.startKeeper()
}

// startAlone begins what only one process can do with the state on disk.
func (n *Node) startAlone() {
	n.openTimeline()
	n.assessor.Open()
	n.recorder.Start()
	if n.heir != nil {
		n.member.Inherit()
	}
	n.follow()
	n.member.Start()
}

// abort undoes a start that failed half way.
func (n *Node) abort() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	n.member.Close()
	n.endKeeper(ctx)
	n.closePrivate(ctx)
	n.endLoops()
	if n.release != nil {
		n.release()
	}
	n.events.Leave()
	n.pusher.hooks.Leave()
	n.close()
}

// Name is what the fleet calls the node.
func (n *Node) Name() string { return n.cfg.NodeName }

// ClientAddrs are the addresses clients connect to, with real port numbers.
func (n *Node) ClientAddrs() []string {
	return n.clientAddrs(func(*reactor.Listener) bool { return true })
}

func (n *Node) clientAddrs(which func(*reactor.Listener) bool) (out []string) {
	for _, l := range n.listen {
		if which(l) {
			out = append(out, l.Addr.String())
		}
	}
	return out
}

// PrivateAddr is the address of the server API, with its real port number.
func (n *Node) PrivateAddr() string { return n.private.addr }

// APIAddr is where bearers of tokens reach the node, with its real port number; ""
// without --api. HealthAddr is the same for --health.
func (n *Node) APIAddr() string { return n.private.api }

// HealthAddr is described at APIAddr.
func (n *Node) HealthAddr() string { return n.private.health }

// AdminSocket is the path of the admin socket.
func (n *Node) AdminSocket() string { return n.cfg.AdminSocket }

// KeeperSocket is the path of the socket of the keeper inside.
func (n *Node) KeeperSocket() string { return n.cfg.KeeperSocket() }

// Ready tells whether the node takes clients; the error says why not. A successor takes them before Start returns.
func (n *Node) Ready() error {
	if s := n.state.Load(); s != stateServing && (s != stateNew || n.heir == nil) {
		return errors.New("node is " + stateNames[s])
	}
	if n.drainer.All() {
		return errDrained
	}
	return nil
}

// housekeep does what nobody waits for.
func (n *Node) housekeep() {
	defer n.running.Done()
	observe := n.watchChanges()
	for {
		observe(&n.figures.Second(context.Background()).Stats)
		select {
		case <-n.stop:
			return
		case <-pulse.After(time.Second):
			n.shared.Router.Expire(reactor.MS(n.shared.Clock.Now()))
			n.tuner.Trim()
			n.pusher.hooks.Expire()
			if n.fleet != nil && n.state.Load() == stateServing {
				n.member.Peers().Sweep()
			}
		}
	}
}

// TurnLogLevel has the knob log.level set v, now and when it changes. Call it
// before Start; without it the level of the log is what its maker chose.
func (n *Node) TurnLogLevel(v *slog.LevelVar) { n.tuner.TurnLevel(v) }

// Stop says goodbye to all clients, spread over drain.window, and returns when
// they are gone or ctx is done, whichever is first.
func (n *Node) Stop(ctx context.Context) error {
	if n.state.Load() == stateLeft {
		return n.stopLeft(ctx)
	}
	if !n.state.CompareAndSwap(stateServing, stateDraining) {
		return nil
	}
	return n.shutDown(ctx)
}

// shutDown drains the clients and stops all parts of a node that has started them.
func (n *Node) shutDown(ctx context.Context) error {
	n.drainer.Stop()
	begin := time.Now()
	conns := n.shared.Open.Load()
	window := n.knobs.drain.Get()
	if deadline, ok := ctx.Deadline(); ok {
		window = min(window, time.Until(deadline)*6/10)
	}
	n.log.Info("draining", "connections", conns, "window", window.Round(time.Millisecond).String())
	n.note(timeline.Event{Kind: timeline.KindNode, Text: "stopping", Detail: units.Plural(conns, "connection")})
	if n.fleet == nil || !n.fleet.Takes() {
		n.shared.Router.End()
	}
	n.releaseStore(ctx)
	n.releasePartitions(ctx)
	n.nodeInfo.Gather(ctx)
	n.drainLoops(ctx, window)
	n.handOn(ctx)
	n.endPublishing(ctx)
	n.tuner.Close()
	n.recorder.Close("the node stopped")
	left := n.shared.Open.Load()
	n.closing.Store(new(time.Now()))
	n.endLoops()
	n.tap.Stop(tap.EndDrain) // after the goodbyes, which it mirrors
	if n.inbox != nil {
		n.inbox.FlushAcks(ctx) // while their events can still be sent
	}
	n.events.Close(ctx, n.log)
	n.pusher.hooks.Close(ctx)
	n.member.Close()
	n.endKeeper(ctx)
	n.closePrivate(ctx)
	close(n.stop)
	n.running.Wait()
	n.state.Store(stateStopped)
	n.note(timeline.Event{Kind: timeline.KindNode, Text: textStopped})
	n.assessor.Close()
	n.timeline.Close()
	n.log.Info("stopped", "connections", conns, "cut_off", left, "took", time.Since(begin).Round(time.Millisecond).String())
	return n.close()
}

func (n *Node) close() error {
	var errs []error
	if n.fleet != nil {
		n.fleet.Close()
	}
	n.shared.TLS.Wait()
	for _, w := range n.workers.All {
		errs = append(errs, w.Table.Close())
	}
	n.workers.All = nil
	n.figures.Close()
	for _, l := range n.listen {
		l.Unclaim()
	}
	return errors.Join(append(errs, n.shared.History.Close(), n.shared.Router.Close(), n.shared.Messages.Close())...)
}

func (n *Node) version() pushdapi.Version {
	here := pushdapi.Here()
	return pushdapi.Version{Version: build.Version, Commit: build.Commit(), Go: runtime.Version(), Node: n.cfg.NodeName, Place: &here}
}
