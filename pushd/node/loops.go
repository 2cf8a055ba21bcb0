package node

import (
	"context"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/control/drain"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// startLoops makes all loops before it runs any: with descriptor tables of
// their own they must share what exists at that moment.
func (n *Node) startLoops() error {
	release, err := n.resolve()
	if err != nil {
		return err
	}
	if n.member.MustAwait() {
		n.release = release
	} else {
		defer release()
	}
	connsMax := 0
	if n.cfg.UnshareFiles {
		connsMax = n.slots
	}
	forRooms := rooms.Node{FromClient: n.publish.FromClient}
	if n.inbox != nil {
		forRooms.Look = rooms.Limited(n.inbox.Look)
	}
	var verify members.SubscriptionVerifier
	if n.tokens != nil {
		verify = n.tokens.VerifySubscription
	}
	for i := range n.loops {
		loop, err := reactor.New(reactor.Config{Index: i, Loops: n.loops, Listeners: n.listen, Clock: n.shared.Clock, Log: n.log,
			Knobs: n.knobs.reactor, Unshare: n.cfg.UnshareFiles, ConnsMax: connsMax, Later: n.heir != nil || n.release != nil})
		if err != nil {
			return err
		}
		table, err := session.NewTable(n.shared, loop, n.slots)
		if err != nil {
			return err
		}
		table.Attach(forRooms, verify)
		n.workers.All = append(n.workers.All, figures.Loop{Loop: loop, Table: table})
	}
	for _, w := range n.workers.All {
		started := make(chan error, 1)
		n.running.Add(1)
		go func() { // ended by endLoops
			defer n.running.Done()
			w.Loop.Run(n.plant(w.Loop.Index, w.Table), func(err error) { started <- err })
		}()
		if err := <-started; err != nil {
			return err
		}
	}
	n.knobs.registry.OnChange(n.knobs.session.PublicGroups.Name(), func(knob.State) { n.onAllLoops((*session.Table).CloseUnauthorized)() })
	return nil
}

// Count and Post are what publish needs of the loops.
func (n *Node) Count() int { return n.loops }

// Post leaves items with a loop; see reactor.Loop.Post.
func (n *Node) Post(loop int, items []reactor.Item) int { return n.workers.All[loop].Post(items) }

// Queue implements broker.Loops.
func (n *Node) Queue(loop int, items []reactor.Item) int { return n.workers.All[loop].Queue(items) }

// Flush implements broker.Loops.
func (n *Node) Flush(loop int) { n.workers.All[loop].Flush() }

// backlog is the number of messages that wait on the node: those in queues and
// what has yet to get there, a broadcast counted once per loop. From any
// goroutine while the loops run.
func (n *Node) backlog() (messages int64) {
	for _, w := range n.workers.All {
		messages += w.Table.Meter().Queued() + w.Inbox()
	}
	return messages
}

// drainLoops asks all clients to leave, and waits for as long as the stop can afford.
func (n *Node) drainLoops(ctx context.Context, window time.Duration) {
	n.onEachLoop(ctx, func(t *session.Table) { t.Drain(window) })
	drain.AwaitClients(ctx, n.shared.Open.Load)
}

// onEachLoop runs f on all loops at the same time, because each may be in a long turn. It waits until ctx is done at most.
func (n *Node) onEachLoop(ctx context.Context, f func(*session.Table)) {
	var running sync.WaitGroup
	for _, w := range n.workers.All {
		running.Go(func() { _ = w.Loop.Do(ctx, func() { f(w.Table) }) })
	}
	running.Wait()
}

// endLoops closes what is left and waits for the loops to end. Sockets that
// took nothing before now are cut off.
func (n *Node) endLoops() {
	n.onEachLoop(context.Background(), func(t *session.Table) { t.CloseAll(push.CloseDrain) })
	for _, w := range n.workers.All {
		w.Loop.Stop()
	}
	if n.state.Load() == stateNew {
		n.running.Wait()
	}
}
