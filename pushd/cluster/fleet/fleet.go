// Package fleet runs the state machines of packages view and routing in a node. It gives them a lock, a
// clock and links to the other nodes, and connects them to the node's routing table and publishers.
//
// A gateway delivers outside the lock, in one lane for each owner. Broadcasts, gaps, resumes and the first delivery
// after a change of owners run alone (pushd/broker/relay_queue.go).
//
// A stopping node waits until the standbys have its logs, and passes on the logs that only it holds (standby.go).
// Logins wait until the owners know their subscriptions. On a node without links, they proceed after twice
// link.silence_max, and get a gap once the links are up.
//
// The owner sends a retained message to every reachable node. When a link comes up, up to three nodes send each last
// value again. If the receiver already has a value for the group, it keeps whichever was published later.
//
// After a link has failed or returned, each node also sends its recent changes to the
// next node by name, which passes on the changes that it lacked (share.go).
//
// Package catchup copies revocations. The links only carry one to a node that has missed its call (orders.go).
package fleet

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Gateway does the fleet's work on this node's connections; see publish.Relay.
type Gateway interface {
	Begin() bool
	End()
	Add(task func())
	AddToLane(lane int, task func())
	Run()
	Start()
	Full() bool
	Close()

	Deliver(bodies [][]byte, from routing.Source, done func([]message.Outcome, *routing.Counts, []routing.Counts))
	Gap(missed func(partition.Name) bool)
	CheckRepeats(bodies [][]byte)
	Presence(*message.RosterUpdate)
	Finished(receipt uint32, messages []routing.Message, results []message.Outcome, counts *routing.Counts)
}

// Config is what New needs.
type Config struct {
	Node, Epoch string
	Knobs       Knobs
	Online      OnlineUsers // nil if no back end wants to know who is online in the fleet
}

// Fleet is the other nodes. Its methods may be called from any goroutine.
type Fleet struct {
	Config
	router  *router.Router
	gateway Gateway
	transit *transit.Meter
	watcher Watcher // may be nil
	began   time.Time
	after   func(time.Duration, func()) // calls a function later, on another goroutine

	active atomic.Bool // core exists. A node that has never had a peer keeps no routing state
	busy   atomic.Bool // published messages have no outcome yet
	apart  atomic.Bool // see SetApart
	mesh   link.Mesh
	peers  atomic.Pointer[map[string]*peer]
	homes  atomic.Pointer[func(partition.Name) string]
	pins   atomic.Pointer[partition.Pins]
	shared atomic.Pointer[partition.Set] // see routing.Node.Shared
	linked atomic.Bool                   // there are peers
	soon   atomic.Bool                   // timer is set for an early tick

	metLastRelease atomic.Int64 // see MetLastRelease

	changing    sync.Mutex // held for a change of peers
	changes     changes
	listened    sync.Map // of recent.Name; see Listen
	later       deferredCalls
	offersSoon  atomic.Bool  // a call of sendOffersSoon is pending
	offering    atomic.Int32 // rounds of offerIfDue that are under way
	trustsUntil atomic.Int64 // see TrustsHeld
	accepting   atomic.Int32 // calls of standby.Offered that wait for the gateway

	mu        sync.Mutex
	view      *view.View
	core      *routing.Node
	timer     *time.Timer
	closed    bool
	outgoing  *outgoing // during lockedAndSend
	regions   regions
	repairs   repairs
	former    pushdapi.Link // the counters of the closed links
	inherited [][]byte      // routing records of the previous process
}

// New returns a fleet without other nodes. Call Attach before anything else.
func New(c Config) *Fleet {
	f := &Fleet{Config: c, began: time.Now()}
	f.after = func(d time.Duration, fn func()) { time.AfterFunc(d, fn) }
	f.peers.Store(&map[string]*peer{})
	f.view = view.New(view.Config{Self: c.Node, Now: f.now, Silence: func() time.Duration { return c.Knobs.Silence.Get() }})
	f.mesh.Heard = func(node string) { f.doSoon(func() { f.view.Heard(node) }) }
	return f
}

// Attach gives the fleet the parts of the node that are built after it.
func (f *Fleet) Attach(r *router.Router, g Gateway, t *transit.Meter) {
	f.router, f.gateway, f.transit = r, g, t
}

// Close returns when the fleet no longer uses the routing table.
func (f *Fleet) Close() {
	f.mu.Lock()
	if f.closed = true; f.timer != nil {
		f.timer.Stop()
	}
	f.mu.Unlock()
	f.gateway.Close()
}

// locked runs fn with the state machine. The caller must have the gateway do the resulting work.
func (f *Fleet) locked(fn func()) {
	f.mu.Lock()
	f.step(fn)
}

// outgoing is the links that have a frame to send. Further ones use their own goroutines, which work in parallel.
type outgoing struct {
	links [4]*link.Link
	count int
}

// lockedAndSend is like locked, and then sends the frames itself. It is not for event loops, whose threads may have
// other file descriptors.
func (f *Fleet) lockedAndSend(fn func()) {
	o := new(outgoing)
	f.mu.Lock()
	f.outgoing = o
	f.step(fn)
	for _, l := range o.links[:o.count] {
		l.Flush()
	}
}

// step releases the lock.
func (f *Fleet) step(fn func()) {
	defer func() {
		f.outgoing = nil
		f.mu.Unlock()
	}()
	if f.closed || f.core == nil {
		return
	}
	f.applyChanges()
	fn()
	f.core.Flush()
	f.busy.Store(!f.core.Idle())
	f.noteTrust()
	shared := f.core.Shared()
	if shared != f.shared.Load() {
		f.shared.Store(shared)
	}
}

// do is locked for a caller that holds no publisher slot.
func (f *Fleet) do(fn func()) {
	f.locked(fn)
	f.gateway.Start()
}

// doSoon is do for an event loop, which must not wait for the lock.
func (f *Fleet) doSoon(fn func()) {
	if !f.mu.TryLock() {
		f.doLater(fn)
		return
	}
	f.step(fn)
	f.gateway.Start()
}

// deferredCalls wait for the lock together. With a goroutine for each, a storm of logins would put thousands of them
// ahead of every frame from another node.
type deferredCalls struct {
	mu    sync.Mutex
	calls []func()
}

// doLater is do on another goroutine. The calls that wait run in order, and share their frames to other nodes.
func (f *Fleet) doLater(fn func()) {
	f.later.mu.Lock()
	f.later.calls = append(f.later.calls, fn)
	first := len(f.later.calls) == 1
	f.later.mu.Unlock()
	if first {
		f.after(0, f.runDeferred)
	}
}

func (f *Fleet) runDeferred() {
	f.mu.Lock()
	f.later.mu.Lock()
	calls := f.later.calls
	f.later.calls = nil
	f.later.mu.Unlock()
	f.step(func() {
		for _, fn := range calls {
			fn()
		}
	})
	f.gateway.Start()
}

// wakeDelay collects the changes that arrive together, such as the greetings of many nodes.
const wakeDelay = 5 * time.Millisecond

func (f *Fleet) wake() {
	if !f.soon.Swap(true) {
		f.timer.Reset(wakeDelay)
	}
}

func (f *Fleet) tick() {
	f.do(func() {
		f.timer.Reset(pulse.Until(routing.TickEvery))
		f.soon.Store(false)
		f.applyChanges()
		f.offerIfDue()
		f.repairIfDue()
		f.core.Tick()
		if f.core.HasLastRelease() {
			f.metLastRelease.Store(time.Now().Unix())
		}
		if f.watcher != nil {
			f.watcher.Observe(f.view.Running())
		}
	})
}

// MetLastRelease returns when another node last ran the release build.Oldest, in s since 1970, or 0.
func (f *Fleet) MetLastRelease() int64 { return f.metLastRelease.Load() }

// activate creates the state machine, with all that the node has already.
func (f *Fleet) activate() {
	f.mu.Lock()
	if f.core == nil && !f.closed {
		f.timer = time.AfterFunc(routing.TickEvery, f.tick)
		f.core = routing.New(f.Node, f.Epoch, rand.Uint64(), f.view, host{f})
		f.core.SetRegions(f.regions.own, f.regions.all)
		f.active.Store(true)
		f.core.SetHolding(standby{f})
		f.core.SetConnected(f.router.Present)
		f.subscribeAll()
	}
	f.step(func() {})
}

// SetApart says whether there are other nodes, although SetPeers may not have named them yet. Until
// it has, no receiver counts as absent.
func (f *Fleet) SetApart(apart bool) {
	if apart {
		f.activate()
	}
	f.do(func() {
		f.router.Logs.SetInFleet(apart || f.linked.Load())
		f.core.ExpectMembers(apart)
	})
	f.apart.Store(apart)
}

// Any is described at publish.Fleet.
func (f *Fleet) Any() bool { return f.linked.Load() || f.apart.Load() || f.busy.Load() }

// Idle is described at publish.Fleet.
func (f *Fleet) Idle() bool { return !f.busy.Load() }

// ShortWindow is described at broker.Fleet.
func (f *Fleet) ShortWindow() (age time.Duration) {
	f.locked(func() { age = f.core.ShortWindow() })
	return age
}

// Publish is described at publish.Fleet.
func (f *Fleet) Publish(from routing.Publisher, messages []routing.Message) (taken int) {
	if !f.gateway.Full() {
		f.lockedAndSend(func() { taken = f.core.Publish(from, messages) })
		f.gateway.Run()
	}
	return taken
}

// Release gives this node's partitions to the other nodes, and waits until they have taken over,
// for at most link.silence_max. Reclaim undoes it.
func (f *Fleet) Release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, f.Knobs.Silence.Get())
	defer cancel()
	f.do(func() { f.core.SetOwning(false) })
	f.await(ctx, func() bool { return f.core.Released() })
}

// await waits until the state machine meets a condition. It returns false if ctx has ended before.
func (f *Fleet) await(ctx context.Context, condition func() bool) bool {
	for {
		met := true
		f.do(func() { met = condition() })
		if met {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// Reclaim is described at Release.
func (f *Fleet) Reclaim() { f.do(func() { f.core.SetOwning(true) }) }

// Agreed reports whether the reachable nodes know the same members as this one.
func (f *Fleet) Agreed() bool {
	agreed := true
	f.do(func() { agreed = f.core.Agreed() })
	return agreed
}

// Owner returns the node that owns a user when all nodes work; empty on a node that has never had a peer.
func (f *Fleet) Owner(user string) string {
	if homes := f.homes.Load(); homes != nil {
		return (*homes)(f.userName(user))
	}
	return ""
}

// Partitions returns nil on a node that has no peers.
func (f *Fleet) Partitions() (p *pushdapi.Partitions) {
	if !f.linked.Load() {
		return nil
	}
	f.do(func() {
		s := f.core.Stats()
		held, heldBytes := f.router.Logs.Held()
		p = &pushdapi.Partitions{Total: partition.Count + len(f.regions.all)*partition.PerRegion, Owned: s.Owned, Standby: s.Standby, Moving: s.Moving, Flooded: s.Flooded,
			Names: s.Names, Routed: s.Messages, Losses: s.Losses,
			ResendBytes: s.Buffered, ResendBytesMax: f.resendMax(), Resent: s.Resent, Markers: s.Markers,
			HeldLogs: int(held), HeldBytes: int(heldBytes), NoStandby: s.NoStandby, CopyingLogs: s.Copying || f.offering.Load() > 0 || standby{f}.Copying()}
	})
	return p
}
