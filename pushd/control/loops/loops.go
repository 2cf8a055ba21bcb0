// Package loops runs the event loops of a node, and lets the node's other parts reach them.
package loops

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/control/drain"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// flushWait is how long a query of the history waits for the latest entries of a busy loop.
const flushWait = 200 * time.Millisecond

// Config sizes a Pool.
type Config struct {
	Size    int  // the number of loops
	Slots   int  // the connections that a loop can hold
	Unshare bool // each loop has its own descriptor table
	Knobs   reactor.Knobs
	Log     *slog.Logger
}

// Pool is the loops of a node. It implements broker.Loops. After Start, its methods may be called from any goroutine.
type Pool struct {
	Config
	figures.Loops        // set its Shared and Publisher before Start
	ProbeUser     string // as whom the node connects to itself, or ""

	running sync.WaitGroup
}

// Setup is what each loop gets at its start.
type Setup struct {
	Listeners []*reactor.Listener
	Later     bool // the loops do not listen yet
	Rooms     rooms.Node
	Verify    members.SubscriptionVerifier // nil if the node has no keys
	// Wrap returns the handler that a loop runs for its table.
	Wrap func(loop int, table reactor.Handler) reactor.Handler
}

// Start creates all loops before it runs any, because a loop with its own descriptor table inherits only the
// descriptors that exist at that moment.
func (p *Pool) Start(s Setup) error {
	connsMax := 0
	if p.Unshare {
		connsMax = p.Slots
	}
	for i := range p.Size {
		loop, err := reactor.New(reactor.Config{Index: i, Loops: p.Size, Listeners: s.Listeners, Clock: p.Shared.Clock, Log: p.Log,
			Knobs: p.Knobs, Unshare: p.Unshare, ConnsMax: connsMax, Later: s.Later})
		if err != nil {
			return err
		}
		table, err := session.NewTable(p.Shared, loop, p.Slots)
		if err != nil {
			return err
		}
		table.Attach(s.Rooms, s.Verify)
		p.All = append(p.All, figures.Loop{Loop: loop, Table: table})
	}
	for _, l := range p.All {
		started := make(chan error, 1)
		p.running.Go(func() { // ended by Stop, or by an upgrade
			l.Run(s.Wrap(l.Index, l.Table), func(err error) { started <- err })
		})
		if err := <-started; err != nil {
			return err
		}
	}
	return nil
}

// Listen makes loops that were started with Setup.Later accept clients.
func (p *Pool) Listen() error {
	for _, l := range p.All {
		var err error
		lost := l.Do(context.Background(), func() { err = l.Listen(nil, 0) })
		if lost != nil || err != nil {
			return fmt.Errorf("cannot listen for clients: %w; check that no other flag or program uses the port of --listen", errors.Join(lost, err))
		}
	}
	return nil
}

// Count implements broker.Loops.
func (p *Pool) Count() int { return p.Size }

// Post implements broker.Loops.
func (p *Pool) Post(loop int, items []reactor.Item) int { return p.All[loop].Post(items) }

// Queue implements broker.Loops.
func (p *Pool) Queue(loop int, items []reactor.Item) int { return p.All[loop].Queue(items) }

// Flush implements broker.Loops.
func (p *Pool) Flush(loop int) { p.All[loop].Flush() }

// Ended implements broker.Loops.
func (p *Pool) Ended(loop int) bool { return p.All[loop].Ended() }

// Each makes every loop call f, and does not wait.
func (p *Pool) Each(f func(*session.Table)) {
	for _, l := range p.All {
		l.Call(func() { f(l.Table) })
	}
}

// EachUse calls visit for each open connection, on the caller's goroutine. It stops when ctx is done.
func (p *Pool) EachUse(ctx context.Context, visit func(*session.Use)) {
	for _, l := range p.All {
		for from, more := uint32(0), true; more; more = from != 0 {
			var uses []session.Use
			if l.Do(ctx, func() { uses, from = l.Table.Uses(from) }) != nil {
				return
			}
			for i := range uses {
				visit(&uses[i])
			}
		}
	}
}

// Doubt makes the loop of a connection check that it is alive, and does not wait.
func (p *Pool) Doubt(h push.Handle) {
	l := p.All[h.Loop()]
	l.Call(func() { l.Table.Doubt(h) })
}

// Follow updates the groups of a user's connections, and does not wait.
func (p *Pool) Follow(change store.FollowChange) {
	for _, h := range p.Shared.Router.Sessions(change.User) {
		l := p.All[h.Loop()]
		l.Call(func() { l.Table.Follow(h, change) })
	}
}

// FlushHistory makes the loops' latest entries visible to queries.
func (p *Pool) FlushHistory(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushWait)
	defer cancel()
	p.doAll(ctx, (*session.Table).FlushHistory) // a late loop flushes at its next tick
}

// Clients returns the number of connections, without back ends and the node's own probe.
func (p *Pool) Clients() int64 {
	open := p.Shared.Counts.Open.Load() - p.Shared.Counts.BackEnds.Load()
	if p.ProbeUser != "" && p.Shared.Router.Online([]byte(p.ProbeUser)) {
		open--
	}
	return max(0, open)
}

// Backlog returns the number of messages in the queues of connections and loops. A broadcast that has not been fanned
// out counts once for each loop.
func (p *Pool) Backlog() (messages int64) {
	for _, l := range p.All {
		messages += l.Table.Meter().Queued() + l.Inbox()
	}
	return messages
}

// Drain asks all clients to leave, spread over window, and waits for as long as the stop can afford. A client that has
// had its goodbye is cut off at until. cores is the
// CPU time that the process may use. GOMAXPROCS does not tell that, because the node raises it above the number of loops.
func (p *Pool) Drain(ctx context.Context, window time.Duration, until time.Time, cores float64) {
	p.doAll(ctx, func(t *session.Table) { t.Drain(window, max(time.Until(until), window+window/2)) })
	drain.AwaitClients(ctx, min(cores, float64(p.Size)), p.Shared.Counts.Open.Load)
}

// doAll runs f on all loops at the same time, because each may be in a long turn. It waits until ctx is done at most.
func (p *Pool) doAll(ctx context.Context, f func(*session.Table)) {
	var running sync.WaitGroup
	for _, l := range p.All {
		running.Go(func() { _ = l.Do(ctx, func() { f(l.Table) }) })
	}
	running.Wait()
}

// Stop cuts off the remaining connections, and tells the loops to end.
func (p *Pool) Stop() {
	p.doAll(context.Background(), (*session.Table).CutOff)
	for _, l := range p.All {
		l.Stop()
	}
}

// Wait returns when the loops have ended.
func (p *Pool) Wait() { p.running.Wait() }

// Close frees the memory of the ended loops.
func (p *Pool) Close() (err error) {
	for _, l := range p.All {
		err = errors.Join(err, l.Table.Close())
	}
	p.All = nil
	return err
}
