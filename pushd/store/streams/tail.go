package streams

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/timing/signal"
	"github.com/pushfleet/pushfleet/pushd/store"
)

const (
	avoidFor          = time.Minute // how long a tail stays away from the node's own server after a consumer was stuck
	placementAttempts = 6           // consumers that are created per poll to get one on a suitable server
	prefetchMessages  = 1000
	prefetchBytes     = 8 << 20
)

// TailConfig connects a Tail to the owner of a read position. All fields except PollSuspended are required.
type TailConfig struct {
	Stream string
	// Position returns the newest record that was read. Deliver must advance it.
	Position func() uint64
	// Deliver is called with Delivering held.
	Deliver    func(jetstream.Msg, *jetstream.MsgMetadata)
	Delivering *sync.Mutex
	// Check is called before each new consumer, and may move the position.
	Check func(context.Context) error
	// Suspended is true while the owner gets the records from a forwarder. The tail then has no consumer,
	// and polls the stream only with PollSuspended.
	Suspended     *signal.Signal[bool]
	PollSuspended bool
}

// Tail reads a stream as it grows, each record once and in order. Only one goroutine may call its methods.
//
// JetStream puts a consumer on any server that has a replica, and the library's ordered consumer stalls for 10 s
// when that server stops. So a Tail creates consumers until one is on the server to which the node is connected,
// and replaces a consumer that fails or makes no progress.
type Tail struct {
	client *Client
	config TailConfig

	active         *consumer
	extraTimeout   time.Duration // grows while consumers are not created in time
	polledEnd      uint64        // the leader's newest record at the previous poll
	polledPosition uint64        // the position at that poll
	stuckBefore    uint64        // polledEnd when a consumer was last stuck; that record may have been deleted
	stuckAt        time.Time
}

type consumer struct {
	name, server string
	reading      jetstream.ConsumeContext
	alive        context.Context
	fail         context.CancelFunc
	suspended    bool            // TailConfig.Suspended when the consumer was created
	switched     <-chan struct{} // closed when that changes
}

// NewTail returns a Tail that does not read yet.
func NewTail(client *Client, config TailConfig) *Tail { return &Tail{client: client, config: config} }

// Open begins to read. Run does that too, but reports no error.
func (t *Tail) Open(ctx context.Context) error {
	return t.move(ctx, func(string) bool { return true })
}

// Run reads until ctx is done, the stream is gone, or poll returns false. poll gets the stream's state every
// PollInterval. When Run returns, no call of Deliver is in progress.
func (t *Tail) Run(ctx context.Context, poll func(*jetstream.StreamInfo) (proceed bool)) {
	defer func() {
		t.config.Delivering.Lock()
		defer t.config.Delivering.Unlock()
		t.Stop()
	}()
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		suspended, switched := t.config.Suspended.Get()
		alive := ctx
		if suspended {
			t.Stop()
		} else if t.active == nil {
			if err := t.Open(ctx); err != nil {
				Sleep(ctx, RetryDelay/4)
				if errors.Is(err, jetstream.ErrStreamNotFound) {
					return
				}
				continue
			}
		}
		if t.active != nil {
			alive = t.active.alive
		}
		select {
		case <-switched:
			t.Stop()
		case <-alive.Done():
			t.Stop()
			Sleep(ctx, RetryDelay/20)
		case <-tick.C:
			if suspended && !t.config.PollSuspended {
				continue
			}
			soon, cancel := context.WithTimeout(alive, RequestTimeout)
			s, err := t.client.JS.Stream(soon, t.config.Stream)
			cancel()
			if err != nil {
				continue
			}
			if !poll(s.CachedInfo()) {
				return
			}
			if !suspended {
				t.checkConsumer(ctx, s.CachedInfo())
			}
		}
	}
}

// checkConsumer replaces a consumer that is stuck, or that could be on the node's own server.
func (t *Tail) checkConsumer(ctx context.Context, info *jetstream.StreamInfo) {
	polledEnd, polledPosition := t.polledEnd, t.polledPosition
	t.polledEnd, t.polledPosition = info.State.LastSeq, t.config.Position()
	if t.polledPosition == polledPosition {
		if !t.config.Delivering.TryLock() { // the node is blocked, not the consumer
			return
		}
		t.config.Delivering.Unlock()
	}
	at, own := t.active.server, t.client.Conn.ConnectedServerName()
	switch {
	case t.polledPosition == polledPosition && polledEnd > polledPosition && polledEnd != t.stuckBefore && info.State.Msgs > 0:
		if t.move(ctx, func(server string) bool { return server != at || t.client.Replicas == 1 }) == nil {
			t.stuckBefore, t.stuckAt = polledEnd, time.Now()
		}
	case t.client.Replicas > 1 && at != own && time.Since(t.stuckAt) > avoidFor && isCurrent(info.Cluster, own):
		_ = t.move(ctx, func(server string) bool { return server == own }) // the next poll tries again
	}
}

// isCurrent reports whether a server has a replica that is up to date.
func isCurrent(c *jetstream.ClusterInfo, server string) bool {
	return c != nil && (c.Leader == server || slices.ContainsFunc(c.Replicas, func(p *jetstream.PeerInfo) bool { return p.Name == server && p.Current }))
}

// move continues with a new consumer on a suitable server. The old consumer serves until then.
func (t *Tail) move(ctx context.Context, suitable func(server string) bool) error {
	if err := t.config.Check(ctx); err != nil {
		return err
	}
	for range placementAttempts {
		c := &consumer{name: rand.Text()}
		c.suspended, c.switched = t.config.Suspended.Get()
		soon, cancel := context.WithTimeout(ctx, RetryDelay/2+t.extraTimeout) // a server that has died does not respond
		created, err := t.client.JS.CreateConsumer(soon, t.config.Stream, jetstream.ConsumerConfig{Name: c.name, DeliverPolicy: jetstream.DeliverByStartSequencePolicy,
			OptStartSeq: t.config.Position() + 1, AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Minute})
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			t.extraTimeout = min(t.extraTimeout+RetryDelay/4, 10*time.Second)
			t.client.deleteConsumer(t.config.Stream, c.name)
		}
		if err != nil {
			return err
		}
		t.extraTimeout = 0
		if created.CachedInfo().Cluster != nil {
			c.server = created.CachedInfo().Cluster.Leader
		}
		if suitable(c.server) {
			return t.consume(ctx, c, created)
		}
		t.client.deleteConsumer(t.config.Stream, c.name)
	}
	return store.ErrUnavailable
}

func (t *Tail) consume(ctx context.Context, c *consumer, from jetstream.Consumer) (err error) {
	c.alive, c.fail = context.WithCancel(ctx)
	var count uint64
	c.reading, err = from.Consume(func(msg jetstream.Msg) {
		t.config.Delivering.Lock()
		defer t.config.Delivering.Unlock()
		meta, err := msg.Metadata()
		count++
		if err != nil || meta.Sequence.Consumer != count { // a record was lost in transit
			c.fail()
		}
		if c.suspended || closed(c.switched) { // frames have moved the position since the consumer was made
			c.fail()
		}
		if c.alive.Err() == nil && meta.Sequence.Stream > t.config.Position() {
			t.client.replies.noteSize(len(msg.Data()))
			t.config.Deliver(msg, meta)
		}
	}, jetstream.PullMaxMessagesWithBytesLimit(prefetchMessages, prefetchBytes), jetstream.PullHeartbeat(time.Second),
		jetstream.ConsumeErrHandler(func(jetstream.ConsumeContext, error) { c.fail() }))
	if err != nil {
		c.fail()
		return err
	}
	t.Stop()
	t.active = c
	return nil
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Stop deletes the consumer. Run creates a new one.
func (t *Tail) Stop() {
	if c := t.active; c != nil {
		c.fail()
		c.reading.Stop()
		t.client.deleteConsumer(t.config.Stream, c.name)
		t.active = nil
	}
}
