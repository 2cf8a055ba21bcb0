// Package publish is the server API of a node: it takes messages by HTTP, one
// at a time or as a stream of lines, routes them, leaves them in the inboxes of
// the loops and answers what became of them.
package publish

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/keyed"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/apps"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/cluster/dispatch"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
	"github.com/pushfleet/pushfleet/pushd/observe/tap"
)

// Loops are the event loops of the node. Post leaves a copy of items and says
// how many of them, from the first, the inbox took; a message reference travels
// with each of these.
type Loops interface {
	Count() int
	Post(loop int, items []reactor.Item) (accepted int)
}

// Sessions answers for open connections. All but Members ask the owning loop and
// wait a little for it. Their error is ErrGone, or says why the loop did not answer;
// it kicks or moves all the same when it gets to it.
type Sessions interface {
	Kick(h push.Handle, reason push.CloseReason) error
	Move(h push.Handle, group string, in bool) (refused, err error)
	Members(ctx context.Context, group string) (connections map[string]int, err error) // by user
	Describe(h push.Handle) (pushdapi.UserConn, error)
}

// ErrGone says that a connection is not open any more.
var ErrGone = errors.New("the connection is gone")

// Trace sees each message to a user: where it was routed, or why it was
// dropped before. Its arguments are valid during the call only.
type Trace func(user []byte, m *Send, hop Hop, o router.Outcome, dropped push.DropReason)

// Hop is how far a message is when a Trace sees it.
type Hop uint8

// The hops.
const (
	HopHere      Hop = iota // published on this node, for its own connections
	HopToFleet              // published for a user who is not here, and passed to their owner
	HopToStore              // published, and on its way to the inbox
	HopFromFleet            // published on another node
	HopFromStore            // read from the inbox
)

// Why a stream is refused.
var (
	errDraining = errors.New("the node is draining; publish to another")
	errMoved    = errors.New("the node goes on with a new program: open a new stream, and send again what has no answer")
	errStreams  = errors.New("too many publish streams; end one or raise the knob publish.streams_max")
)

// Config is what New needs; all of it but Sessions, Tap and Fleet must be given.
type Config struct {
	Loops    Loops
	Router   *router.Router
	Messages *slab.Messages
	Receipts *receipt.Table
	Sessions Sessions // nil: GET /v1/users shows connection names only, nothing is kicked or moved
	Knobs    Knobs
	Clock    func() int64   // ns of the node's clock, as reactor.Clock.Now
	Transit  *transit.Meter // may be nil
	Tap      *tap.Tap       // nil: no messages are mirrored
	Node     string         // its name, for who asks where a user is
	Others   Others         // nil: the node stands alone; may be set until the first request
	Inbox    Inbox          // nil: messages of the class stored are not; may be set until the first request
	Fleet    Fleet          // nil: there are no other nodes

	History  *history.Log // nil: none is kept
	Apps     apps.Set
	Jobs     *jobs.Jobs           // set with Inbox
	Dispatch *dispatch.Dispatcher // nil: no node is named to clients; may be set until the first request
}

// Publisher serves the API. Its methods may be called from any goroutine.
type Publisher struct {
	Config
	secret  keyed.Key     // of the hashes of ids and keys
	slots   chan struct{} // publish.concurrency
	holding sync.Mutex    // held by whoever takes all slots
	dedup   *dedup
	trace   atomic.Pointer[Trace]

	refused refusals
	posting atomic.Int32          // batches that wait for room in an inbox, without a place
	moved   atomic.Bool           // another process publishes
	paused  atomic.Pointer[pause] // nil unless a Hold is in progress
	arrival arrival

	draining atomic.Bool
	mu       sync.Mutex
	total    Counts
	rates    rates
	open     int // streams
	streams  map[net.Conn]struct{}
	running  sync.WaitGroup // streams
	pool     sync.Pool      // *batch, for single sends
}

// New makes a Publisher.
func New(c Config) *Publisher {
	n := int(c.Knobs.Concurrency.Get())
	if n == 0 {
		n = max(1, runtime.GOMAXPROCS(0)-c.Loops.Count()-1)
	}
	p := &Publisher{Config: c, secret: keyed.New(), streams: map[net.Conn]struct{}{}, slots: make(chan struct{}, n),
		dedup: newDedup(int(c.Knobs.DedupEntries.Get()))}
	c.Messages.Unheard = func(m *slab.Meta) { p.dedup.forget(m.ID, reactor.MS(m.At)) }
	p.pool.New = func() any { return p.newBatch() }
	return p
}

// SetTrace sets the hook that sees messages; nil takes it away.
func (p *Publisher) SetTrace(f Trace) {
	if f == nil {
		p.trace.Store(nil)
		return
	}
	p.trace.Store(&f)
}

// Drain refuses everything from now on and ends the open streams, each with
// its last result.
func (p *Publisher) Drain() {
	p.draining.Store(true)
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.streams {
		_ = c.SetReadDeadline(time.Unix(1, 0))
	}
}

// Close drains and waits for the streams to end, until ctx is done; then it
// cuts them off.
func (p *Publisher) Close(ctx context.Context) error {
	p.Drain()
	done := make(chan struct{})
	go func() { p.running.Wait(); close(done) }() // ends with the streams, which are cut off below
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	for c := range p.streams {
		_ = c.Close()
	}
	p.mu.Unlock()
	<-done
	return ctx.Err()
}

// reserve counts a stream before its connection is taken over, which cannot be
// undone.
func (p *Publisher) reserve() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.draining.Load() {
		return errDraining
	}
	if int64(p.open) >= p.Knobs.Streams.Get() {
		return errStreams
	}
	p.open++
	p.running.Add(1)
	return nil
}

func (p *Publisher) track(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.streams[c] = struct{}{}
	if p.draining.Load() {
		_ = c.SetReadDeadline(time.Unix(1, 0))
	}
}

// leave ends what reserve and track began.
func (p *Publisher) leave(c net.Conn) {
	p.mu.Lock()
	delete(p.streams, c)
	p.open--
	p.mu.Unlock()
	p.running.Done()
}

// acquire takes a slot of publish.concurrency for a new batch.
func (p *Publisher) acquire() { p.acquireUnless(nil) }

// acquireUnless is acquire that gives up, and returns false, when cancel is closed.
func (p *Publisher) acquireUnless(cancel <-chan struct{}) bool {
	for {
		select {
		case p.slots <- struct{}{}:
		case <-cancel:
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

func (p *Publisher) release() { <-p.slots }
