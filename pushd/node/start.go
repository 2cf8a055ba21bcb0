package node

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/control/loops"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
)

// Start opens all listeners and returns when the node serves.
func (n *Node) Start(ctx context.Context) error {
	open := n.open
	if n.heir != nil {
		endTakeover := n.life.BeginTakeover()
		defer endTakeover()
		open = n.takeOver
	}
	if err := open(); err != nil {
		n.abort()
		return err
	}
	n.hasLoops.Store(true)
	n.tuner.Start()
	if n.heir != nil {
		first := n.loops.All[0]
		_ = first.Do(ctx, first.Table.Meter().Upgraded) // a stopped loop need not count
		n.runBackground(n.admin.UpdateCounters)
	}
	n.runBackground(n.housekeep, n.figures.Watch, n.publish.TellPresence, n.publish.PublishForClients, n.pusher.counts.Run, n.items.Watch, n.revocations.Run, n.eraser.RunSweeps, n.lastValues.Run, n.publish.SweepAnswers)
	if n.tokens != nil {
		n.runBackground(n.tokens.Watch)
	}
	if n.cfg.TokensFromFile() && n.cfg.TokensPath() != "" {
		n.runBackground(n.bearers.Follow)
	}
	if n.heir != nil {
		n.running.Go(func() { n.heir.Finish(n.inheritState) }) // ended by the predecessor
	} else {
		if n.joining {
			n.catchUp.SetBehind()
		}
		n.openState()
		n.events.DeleteSaved(n.cfg.StateDir)
		if err := n.listenAfterJoining(ctx); err != nil {
			n.life.Enter(lifecycle.Draining)
			return errors.Join(err, n.shutDown(ctx))
		}
	}
	n.life.Enter(lifecycle.Serving)
	n.runBackground(n.checker.Run, n.assessor.Run)
	if n.catchUp != nil {
		n.runBackground(n.catchUp.Run)
	}
	if n.shared.TLS != nil {
		n.running.Go(func() { n.tickets.Share(n.stop, n.peers.AskFirst) })
	}
	n.running.Go(n.nodeInfo.Start(n.stop))
	if n.converge != nil {
		n.runBackground(n.converge.Run)
	}
	n.log.Info("serving", "node", n.cfg.NodeName, "clients", n.ClientAddrs(), "private", n.ports.Private, "api", n.ports.API, "health", n.ports.Health,
		"admin", n.cfg.AdminSocket, "loops", n.loops.Size, "conns_max", n.knobs.session.ConnsMax.Get(), "auth", n.cfg.Auth,
		"keeper", n.keepers.String(), "shadow", n.cfg.Shadow, "drill", n.cfg.Drill)
	return nil
}

// runBackground starts a goroutine for each task. Stop closes the channel, and waits for them.
func (n *Node) runBackground(tasks ...func(stop <-chan struct{})) {
	for _, task := range tasks {
		n.running.Go(func() { task(n.stop) })
	}
}

// open takes all addresses, and the state of the embedded keeper.
func (n *Node) open() error {
	n.started = time.Now()
	if err := n.lastValues.Load(); err != nil {
		return err
	}
	n.events.Start()
	n.pusher.hooks.Start()
	if err := n.startLoops(); err != nil {
		return err
	}
	n.member.Expect()
	if err := n.startPorts(); err != nil {
		return err
	}
	return n.keepers.StartEmbedded()
}

// startLoops keeps the client addresses reserved if the node must first join its fleet; see listenAfterJoining.
func (n *Node) startLoops() error {
	err := n.listeners.Reserve(func(unavailable netip.AddrPort) {
		if n.converge != nil && n.heir == nil {
			n.converge.PostponeListener(unavailable)
		}
	})
	if err != nil {
		return err
	}
	n.joining = n.member.MustAwait()
	if !n.joining {
		defer n.listeners.Release()
	}
	setup := loops.Setup{Listeners: n.listeners.All(), Later: n.heir != nil || n.joining, Rooms: rooms.Node{FromClient: n.publish.FromClient},
		Wrap: func(loop int, table reactor.Handler) reactor.Handler { return n.planted.wrap(loop, table, n.stop) }}
	setup.Rooms.RefreshAnswers = func(group string) { n.publish.RefreshAnswers(group, nil) }
	if n.inbox != nil {
		setup.Rooms.Look = rooms.Limited(n.inbox.Look)
	}
	if n.tokens != nil {
		setup.Verify = n.tokens.VerifySubscription
	}
	if err := n.loops.Start(setup); err != nil {
		return err
	}
	n.followPolicies()
	return nil
}

// listenAfterJoining replaces the reservation of the client addresses with a listener on each loop.
func (n *Node) listenAfterJoining(ctx context.Context) error {
	if !n.joining {
		return nil
	}
	n.member.Await(ctx, n.inbox.Keeps)
	n.catchUpAtStart(ctx)
	n.member.StopExpecting(ctx)
	defer n.listeners.Release()
	return n.loops.Listen()
}

// openState starts the parts whose files only one process may have open.
func (n *Node) openState() {
	n.journal.Open(n.cfg.StateDir, n.heir != nil, n.loops.Clients())
	n.assessor.Open()
	n.lastValues.Open()
	n.recorder.Start()
	if n.heir != nil {
		n.member.Inherit()
	}
	n.keepers.Start()
	n.member.Start()
}

// AwaitKeepers returns when the keepers have responded, so that knobs can be set right after the start. It also returns
// when they are silent for a while, because the node serves with the values that it last held. Call it after Start.
// It never fails.
func (n *Node) AwaitKeepers(ctx context.Context) error {
	if n.keepers.Follower != nil && n.heir == nil { // a successor has its predecessor's values
		n.keepers.Follower.Await(ctx)
	}
	return nil
}

// delaysLogins reports whether clients are kept out, in the queue or after a refusal. l may be nil.
func delaysLogins(l *pushdapi.Logins) bool {
	return l != nil && (l.Deferred > 0 || l.Partial || l.OldestSeconds >= admission.LongWait.Seconds())
}

// housekeep gives the parts their tick of one second.
func (n *Node) housekeep(stop <-chan struct{}) {
	for {
		n.shared.Quota.Set(n.publish.CPU.Quota())
		sample := n.figures.Second(context.Background())
		n.knobs.router.ReplayTTL.Observe(time.Now(), delaysLogins(sample.Logins))
		n.journal.Timeline.CheckClock()
		for _, e := range n.api.Revoked.Take() {
			n.journal.Note(e)
		}
		if n.life.Serving() { // a process that stops closes its own links
			n.journal.Observe(&sample.Stats)
		}
		select {
		case <-stop:
			return
		case <-pulse.After(time.Second):
		}
		n.shared.Router.Expire()
		n.tuner.Trim()
		n.pusher.hooks.Expire()
		if n.fleet != nil && n.life.Serving() {
			n.member.Peers().Sweep()
			n.setCutOff(n.member.CutOffGateway())
		}
	}
}
