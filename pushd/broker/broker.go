// Package broker publishes messages: it routes them to the event loops, to their owners or to the store, and
// collects their outcomes. It also manages the users and groups of this node. It knows nothing about HTTP, so
// that any API can call it.
//
// [Broker.Publish] sends messages and waits for their outcomes, a [Stream] sends many in batches, and a [Relay]
// delivers those that arrive from other nodes.
//
// A message to a single connection is posted as one item to the queue of that connection's event loop. If the loop is
// idle and the batch is small, the publisher's goroutine runs one iteration of the loop itself, which is cheaper than
// waking another thread.
package broker

import (
	"context"
	"errors"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

// Loops are the event loops of the node. Post copies items into the queue of a loop, and returns how many of them,
// from the first, it took. Each item carries a reference to its message.
type Loops interface {
	Count() int
	Post(loop int, items []reactor.Item) (accepted int)
	// Queue is like Post, but leaves a sleeping loop asleep until Flush.
	Queue(loop int, items []reactor.Item) (accepted int)
	Flush(loop int)
	// Ended reports whether a loop will never take an item again.
	Ended(loop int) bool
}

// Sessions gives access to open connections. All methods but Members call the connection's loop and wait briefly.
// The error is ErrGone, or says why the loop did not respond; a late loop still kicks or moves the connection.
type Sessions interface {
	Kick(h push.Handle, reason push.CloseReason) error
	Revoke(h push.Handle, e revocation.Entry) error // ErrGone also stands for a connection to which the entry does not apply
	Move(h push.Handle, group string, in bool) (refused, err error)
	Members(ctx context.Context, group string) (connections map[string]int, err error) // by user
	Describe(h push.Handle) (pushdapi.UserConn, error)
}

// ErrGone is the error for a connection that is no longer open.
var ErrGone = errors.New("the connection is closed")

// Trace is called for each message to a user, with its outcome or the reason why it was dropped. Its arguments are
// valid only during the call.
type Trace func(user []byte, m *message.Message, hop Hop, o message.Outcome, dropped push.DropReason)

// Hop is the stage of a message that a Trace reports.
type Hop uint8

// The hops.
const (
	HopHere      Hop = iota // published on this node, for its own connections
	HopToFleet              // published for a user who is not here, and passed to their owner
	HopToStore              // published, and on its way to the store
	HopFromFleet            // published on another node
	HopFromStore            // read from the store
)

// Config has the dependencies of a Broker. Those that may be nil say so.
type Config struct {
	Loops    Loops
	Router   *router.Router
	Messages *slab.Messages
	Receipts *receipt.Table
	Sessions Sessions // nil: User lists only connection names, and nothing is kicked or moved
	Knobs    Knobs
	Clock    func() int64   // ns of the node's clock, as reactor.Clock.Now
	Transit  *transit.Meter // may be nil
	CPU      *overload.CPU  // may be nil
	Tap      *tap.Tap       // nil: no messages are mirrored
	Inbox    Inbox          // nil: there is no store; may be set until the first message
	Fleet    Fleet          // nil: there are no other nodes

	// HasWebhook reports whether a user's events reach a back end. It may be nil, and may be set until the first message.
	HasWebhook func(user string) bool
	// TestArrived gets the text of each test message for this node, and its position if it was stored. It must not
	// wait, and may be nil.
	TestArrived func(user, text string, seq uint64)
	// ExpectsStore reports whether another node holds the store, or may hold it. It may be nil.
	ExpectsStore func() bool

	Holders Holders // may be set until the first message

	History *history.Log // nil: no history is recorded
	Apps    apps.Set
}

// Broker publishes the messages of one node. Its methods may be called from any goroutine.
type Broker struct {
	Config
	secret  keyed.Key     // of the hashes of ids and keys
	slots   chan struct{} // publish.concurrency
	holding sync.Mutex    // held while taking all slots
	dedup   *dedup
	trace   atomic.Pointer[Trace]

	refused refusals
	posting atomic.Int32 // batches that have given up their slot to wait for a full queue
	moved   atomic.Bool  // the successor process has taken over

	requests  atomic.Uint64
	paused    atomic.Pointer[pause] // nil unless a Hold is in progress
	arrival   arrival
	clients   clientQueue
	refreshes refreshes

	relayWait *sync.Cond    // see wakeRelay
	entrance  chan struct{} // see takeSlot
	reach     reach
	budgets   [math.MaxUint8 + 1]budgets // by the ID of an application

	draining atomic.Bool
	cutOff   atomic.Bool // see SetCutOff
	mu       sync.Mutex
	total    Counts
	rates    rates
	streams  map[*Stream]struct{}
	running  sync.WaitGroup // streams
	pool     sync.Pool      // of *intake
}

// New returns a Broker.
func New(c Config) *Broker {
	n := int(c.Knobs.Concurrency.Get())
	if n == 0 {
		n = max(1, runtime.GOMAXPROCS(0)-c.Loops.Count()-1)
	}
	p := &Broker{Config: c, secret: keyed.New(), streams: map[*Stream]struct{}{}, slots: make(chan struct{}, n),
		dedup: newDedup(int(c.Knobs.DedupEntries.Get())), relayWait: sync.NewCond(new(sync.Mutex)), entrance: make(chan struct{}, 1)}
	c.Messages.Unheard = func(m *slab.Meta) { p.dedup.forget(m.ID, reactor.MS(m.At)) }
	c.Router.Logs.Copied = p.rememberCopied
	for i := range p.budgets {
		p.budgets[i] = p.newBudgets()
	}
	p.clients.added = make(chan struct{}, 1)
	p.pool.New = func() any { return p.newIntake(Caller{}) }
	return p
}

// SetTrace sets the trace hook; nil removes it.
func (p *Broker) SetTrace(f Trace) {
	if f == nil {
		p.trace.Store(nil)
		return
	}
	p.trace.Store(&f)
}

// acquire takes a slot of publish.concurrency for a new batch.
func (p *Broker) acquire() { p.acquireUnless(nil) }

// acquireUnless is like acquire, but returns false if cancel is closed first.
func (p *Broker) acquireUnless(cancel <-chan struct{}) bool {
	for {
		if !p.takeSlot(cancel) {
			return false
		}
		h := p.paused.Load()
		if h == nil {
			return true
		}
		p.release()
		select {
		case <-h.ended:
		case <-cancel:
			return false
		}
	}
}

// takeSlot lets only one new batch at a time wait for a slot. The relay, which finishes accepted messages, would
// otherwise queue behind all publishers for each frame.
func (p *Broker) takeSlot(cancel <-chan struct{}) bool {
	select {
	case p.entrance <- struct{}{}:
		defer func() { <-p.entrance }()
	case <-cancel:
		return false
	}
	select {
	case p.slots <- struct{}{}:
		return true
	case <-cancel:
		return false
	}
}

func (p *Broker) release() { <-p.slots }
