// Package inbox keeps stored messages until their receivers have had them. It is the
// only room that knows the streams of JetStream: one holds all messages, in one order
// for all users and groups, one how far each user has acknowledged. A position in the first
// means the same on every node. A store node reads that stream as it grows, and forwards to each
// gateway the messages that have a receiver there.
package inbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/signal"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// The streams and their subjects; see name.go for what stands behind the dot.
const (
	streamMessages = "PUSH"
	streamFloors   = "PUSH_FLOORS"
	streamFollows  = "PUSH_FOLLOWS"
	subjectUser    = "push.u."
	subjectGroup   = "push.g."
	subjectFloor   = "push.f."
	subjectFollows = "push.s."
)

// Config is what New needs. Conn, Replicas, Knobs, Log and Settled must be given.
type Config struct {
	Conn     *nats.Conn  // to where JetStream is; for this room alone
	Replicas int         // of each message: 1 or 3
	Shard    store.Shard // decides the positions of a new stream
	// Belongs is false for a user whose records have moved to another shard. It may be nil.
	Belongs func(user string) bool
	Knobs   Knobs
	Log     *slog.Logger
	// Outgrown tells that the store has more copies than Replicas by now. No stream is opened then: an
	// empty one would take the place of one that is being migrated.
	Outgrown func() bool
	// Counts tells whether this is the node of the fleet that counts what the store drops.
	Counts func() bool
	// Authority reports how far the named retention knob may change the store; nil means MaySet.
	Authority func(knob string) Authority
	// Fleet returns the identities of the fleet, for an external NATS; see Admit. Evicted must be given
	// with it, and is called when another fleet has claimed the streams: close the inbox then.
	Fleet   func() []string
	Evicted func()
	store.Events
	// Wrote is given the data and the outcome of each Write, and Parked each message that a user is
	// not sent again. They must not wait, and may be nil.
	Wrote  func(data []byte, o store.WriteResult)
	Parked func(user string, m *store.Message)
	// Arrived begins after the position From. Without From it begins with the messages that are
	// stored after Since, or else after Start.
	From  uint64
	Since time.Time
	// Rewound reports that the store no longer has the messages after a position that Arrived was
	// given, and will use their numbers again. It must not wait; it may be nil.
	Rewound func(to uint64)
	// Restored reports that a backup was restored: all connections must read from the store again.
	// It must not wait; it may be nil.
	Restored func()

	// Peers returns the names of the other nodes: those with Receivers are gateways, the rest forward.
	// It is nil on a node that stands alone, which also needs none of the following.
	Peers func() (forwarders, gateways []string)
	Node  string // this node's name
	// Receivers makes the node a gateway: Arrived and Followed cover only these users and groups.
	Receivers *Receivers
	// Joined waits until a user's connections on this node have applied what Followed has reported.
	Joined func(user string)
}

// Inbox is the store.Store on JetStream. It is open from Start to Close. Its methods may be called from any goroutine.
type Inbox struct {
	Config
	js      jetstream.JetStream
	writer  writer
	reader  reader
	floors  floors
	heard   heard
	follows follows

	messages   tail
	forwarding *forwarding         // nil on a gateway and on a node that stands alone
	feed       *feed               // nil except on a gateway
	fed        signal.Signal[bool] // a forwarder's frames replace both tails

	restores restores
	health   health
	adjusted adjustment // belongs to the goroutine that runs follow

	surveying sync.Mutex

	arriving atomic.Uint64 // the message that Arrived is being given, or was given last
	storedAt atomic.Int64  // the store's time of the newest message that was read, ns since 1970

	ready atomic.Bool
	last  atomic.Uint64 // newest message that Arrived was given
	first atomic.Uint64 // oldest message that is kept
	drops atomic.Bool   // that may change any time
	bound atomic.Pointer[bound]
	looks chan *jetstream.StreamInfo // see expiry
	stop  context.CancelFunc
	tasks sync.WaitGroup
	count counts
}

type counts struct{ stored, duplicates, refused, read, dropped, heavy, old, crowded, parked atomic.Uint64 }

// New prepares an inbox.
func New(c Config) (*Inbox, error) {
	js, err := jetstream.New(c.Conn)
	if err != nil {
		return nil, fmt.Errorf("inbox: %w", err)
	}
	b := &Inbox{Config: c, js: js, looks: make(chan *jetstream.StreamInfo, 1)}
	b.last.Store(c.From)
	b.bound.Store(&bound{now: c.Knobs.Messages.Get()})
	b.heard.from.Store(c.From)
	b.restores.latest.Store(&restoredSpan{})
	b.writer.init(b)
	b.reader.init(b)
	b.floors.init(b)
	b.follows.init(b)
	b.initMessages()
	switch {
	case c.Receivers != nil:
		b.feed, b.follows.cache = &feed{b: b}, newFollowCache(b)
	case c.Peers != nil:
		b.forwarding = newForwarding(b)
	}
	return b, nil
}

// Start begins to work. The store may come later: until then nothing can be written.
func (b *Inbox) Start() error {
	ctx, stop := context.WithCancel(context.Background())
	b.stop = stop
	for _, begin := range []func(context.Context) error{b.writer.start, b.reader.start, b.countExpired, b.startFleet} {
		if err := begin(ctx); err != nil {
			stop()
			b.tasks.Wait()
			return fmt.Errorf("inbox: %w", err)
		}
	}
	b.tasks.Go(func() { b.floors.run(ctx) }) // like the others ended by Close
	b.tasks.Go(func() { b.follow(ctx) })
	b.tasks.Go(func() { b.follows.run(ctx) })
	return nil
}

// startFleet begins the node's part in routing messages and follows between nodes.
func (b *Inbox) startFleet(ctx context.Context) error {
	if b.Peers == nil {
		return nil
	}
	if err := b.serveSpread(ctx); err != nil {
		return err
	}
	if b.forwarding != nil {
		return b.forwarding.start(ctx)
	}
	b.follows.cache.start(ctx)
	b.tasks.Go(func() { b.feed.run(ctx) })
	return nil
}

// Close writes down what was acknowledged and ends all work. The connection stays open.
func (b *Inbox) Close() {
	b.stop()
	b.tasks.Wait()
	b.reader.close()
}

// Figures are what it has done since Start, and what it does now.
func (b *Inbox) Figures() pushdapi.Inbox {
	c := &b.count
	many, heavy, old, crowded := c.dropped.Load(), c.heavy.Load(), c.old.Load(), c.crowded.Load()
	f := pushdapi.Inbox{Ready: b.Fault() == nil, Forwarder: b.Forwarder(), Retention: b.health.retention().figures(), Waiting: b.writer.waiting(), Stored: c.stored.Load(), Duplicates: c.duplicates.Load(), Refused: c.refused.Load(),
		Read: c.read.Load(), Parked: c.parked.Load(), Dropped: many + heavy + old + crowded,
		DroppedBy: map[string]uint64{pushdapi.InboxMessages: many, pushdapi.InboxBytes: heavy, pushdapi.InboxAge: old, pushdapi.InboxDisk: crowded}}
	b.writer.rates.read(&f)
	return f
}

func (b *Inbox) belongs(user string) bool { return b.Belongs == nil || b.Belongs(user) }

// Ready tells whether the streams are open.
func (b *Inbox) Ready() bool { return b.ready.Load() }

// Last is the position up to which Arrived was given every message that it must get.
func (b *Inbox) Last() uint64 { return b.last.Load() }

var errOutgrown = errors.New("the store now has three replicas, but no keeper has notified this node yet")

// again is how soon what the store refused is tried again.
const again = time.Second

func (b *Inbox) initMessages() {
	var m store.Message
	b.messages = tail{b: b, stream: streamMessages, last: &b.last, check: b.checkHistory, each: func(msg jetstream.Msg, at *jetstream.MsgMetadata) {
		if b.restores.stopsAt(msg.Headers()) {
			return
		}
		raise(&b.storedAt, at.Timestamp.UnixNano())
		b.arrived(&m, msg, at.Sequence.Stream)
	}}
}

// follow opens the streams, as soon as there is a store, and reads on.
func (b *Inbox) follow(ctx context.Context) {
	t, told := &b.messages, false
	for ctx.Err() == nil {
		err := b.open(ctx)
		if err == nil {
			err = t.move(ctx, anywhere)
		}
		if b.health.opened(err); err == nil {
			told = false
			b.watch(ctx, t)
			continue
		}
		if ctx.Err() == nil && !told {
			b.Log.Warn("inbox: waiting for the message store to become available", "err", err)
			told = true
		}
		sleep(ctx, again)
	}
}

func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// open opens the streams and finds the position from which to read.
func (b *Inbox) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	info, err := b.openStreams(ctx)
	if err != nil {
		return err
	}
	if !hasLeader(info) { // the replica that answered may lag
		return errNoLeader
	}
	b.note(info)
	if last := b.last.Load(); last == 0 {
		if last = info.State.LastSeq; !b.Since.IsZero() && info.State.Msgs > 0 && info.State.LastTime.After(b.Since) {
			_, next, err := b.fromLeader(ctx, streamMessages, fmt.Appendf(nil, `{"next_by_subj":">","start_time":%q}`, b.Since.UTC().Format(time.RFC3339Nano)))
			if bad, ok := errors.AsType[*jetstream.APIError](err); err != nil && (!ok || bad.Code != 400) { // of a NATS that cannot tell
				return err
			}
			if next > 0 {
				last = next - 1
			}
		}
		b.heard.from.Store(last)
		b.last.Store(last)
	}
	b.passRestore(info)
	return nil
}

// watch gives Arrived what comes, until the stream has to be opened again.
func (b *Inbox) watch(ctx context.Context, t *tail) {
	if b.Replicas > 1 { // a server that has just started may have no route for writes yet
		soon, cancel := context.WithTimeout(ctx, b.pauseMax())
		b.awaitLeader(soon)
		cancel()
	}
	b.ready.Store(true)
	defer b.ready.Store(false)
	t.run(ctx, func(info *jetstream.StreamInfo) bool {
		b.note(info)
		if !hasLeader(info) {
			return true
		}
		if b.restores.interrupts(info) {
			return false
		}
		b.feed.compare(info)
		soon, cancel := context.WithTimeout(ctx, adjustMax)
		defer cancel()
		claimed, err := b.claim(soon, info)
		if err == nil {
			if now := b.adjustRetention(soon, claimed); now != info {
				b.note(now)
			}
		}
		return !errors.Is(err, ErrForeign)
	})
}

// note takes a look at the stream of messages.
func (b *Inbox) note(info *jetstream.StreamInfo) {
	if hasLeader(info) {
		b.health.sawLeader(retentionOf(info))
		b.health.sawReplicas(info)
	}
	b.first.Store(info.State.FirstSeq)
	b.drops.Store(drops(info))
	b.bound.Store(boundOf(info))
	if b.Counts != nil && b.Counts() {
		select {
		case b.looks <- info:
		default:
		}
	}
}

func (b *Inbox) arrived(m *store.Message, msg jetstream.Msg, seq uint64) {
	if readMessage(m, msg.Subject(), msg.Headers(), msg.Data()) && b.Arrived != nil {
		m.Seq = seq
		if m.Group {
			b.heard.note(forward.KeyOf(true, m.To), m.Seq, b.storedAt.Load())
		}
		b.forwarding.message(m)
		raise(&b.arriving, seq) // a client that joins from here on is not handed the message, and must read it
		b.Arrived(m)
	}
	b.last.Store(seq)
}
