package inbox

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
)

const (
	lookEvery     = 2 * time.Second // at a stream that is read
	shunFor       = time.Minute     // the node's own server, after a consumer was stuck
	draws         = 6               // of a server for a consumer, at one look
	aheadMessages = 1000            // what the store may send ahead
	aheadBytes    = 8 << 20
)

// tail reads a stream as it grows, each message once and in order.
//
// JetStream puts a consumer on any server that has a copy, and the library's ordered consumer
// stands still for 10 s when that one goes. So a tail draws consumers until one is on the server
// that the node talks to anyway, and replaces one that fails or gets nothing of what the leader has.
// On a gateway it has no consumer while a forwarder feeds the node.
type tail struct {
	b      *Inbox
	stream string
	last   *atomic.Uint64 // newest message that was read; each sets it
	each   func(jetstream.Msg, *jetstream.MsgMetadata)
	check  func(context.Context) error // called before each new consumer; may be nil
	giving sync.Mutex                  // held for each

	now   *consumer
	wait  time.Duration // more for the next consumer, after some were not made in time
	owed  uint64        // the leader's newest message at the look before
	had   uint64        // last at that look
	tried uint64        // what was owed when a consumer was stuck; it may have been deleted
	stuck time.Time
}

// consumer is what a tail reads by.
type consumer struct {
	name, server string
	reading      jetstream.ConsumeContext
	alive        context.Context
	fail         context.CancelFunc
	fed          bool            // Inbox.fed when it was made,
	switched     <-chan struct{} // and closed at the next change
}

func anywhere(string) bool { return true }

// run reads until the context ends, the stream is gone or look has had enough.
func (t *tail) run(ctx context.Context, look func(*jetstream.StreamInfo) (on bool)) {
	defer t.stop()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		fed, switched := t.b.fed.Get()
		alive := ctx
		if fed {
			t.stop()
		} else if t.now == nil {
			if err := t.move(ctx, anywhere); err != nil {
				if sleep(ctx, again/4); errors.Is(err, jetstream.ErrStreamNotFound) {
					return
				}
				continue
			}
		}
		if t.now != nil {
			alive = t.now.alive
		}
		select {
		case <-switched:
			t.stop()
		case <-alive.Done():
			t.stop()
			sleep(ctx, again/20)
		case <-tick.C:
			if fed && t != &t.b.messages { // one look at the store is enough
				continue
			}
			soon, cancel := context.WithTimeout(alive, readMax)
			s, err := t.b.js.Stream(soon, t.stream)
			if cancel(); err != nil {
				continue
			}
			if !look(s.CachedInfo()) {
				return
			}
			if !fed {
				t.place(ctx, s.CachedInfo())
			}
		}
	}
}

// place moves to another server if there is a reason.
func (t *tail) place(ctx context.Context, info *jetstream.StreamInfo) {
	owed, had := t.owed, t.had
	t.owed, t.had = info.State.LastSeq, t.last.Load()
	if t.had == had {
		if !t.giving.TryLock() { // it is the node that takes nothing
			return
		}
		t.giving.Unlock()
	}
	at, own := t.now.server, t.b.Conn.ConnectedServerName()
	switch {
	case t.had == had && owed > had && owed != t.tried && info.State.Msgs > 0:
		if t.move(ctx, func(server string) bool { return server != at || t.b.Replicas == 1 }) == nil {
			t.tried, t.stuck = owed, time.Now()
		}
	case t.b.Replicas > 1 && at != own && time.Since(t.stuck) > shunFor && current(info.Cluster, own):
		_ = t.move(ctx, func(server string) bool { return server == own }) // or at the next look
	}
}

// current tells whether a server has a copy that keeps up.
func current(c *jetstream.ClusterInfo, server string) bool {
	return c != nil && (c.Leader == server || slices.ContainsFunc(c.Replicas, func(p *jetstream.PeerInfo) bool { return p.Name == server && p.Current }))
}

// move goes on with a new consumer on a server that is good. The old one serves until then.
func (t *tail) move(ctx context.Context, good func(server string) bool) error {
	if t.check != nil {
		if err := t.check(ctx); err != nil {
			return err
		}
	}
	for range draws {
		c := &consumer{name: rand.Text()}
		c.fed, c.switched = t.b.fed.Get()
		soon, cancel := context.WithTimeout(ctx, again/2+t.wait) // a server that has died says nothing
		made, err := t.b.js.CreateConsumer(soon, t.stream, jetstream.ConsumerConfig{Name: c.name, DeliverPolicy: jetstream.DeliverByStartSequencePolicy,
			OptStartSeq: t.last.Load() + 1, AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Minute})
		if cancel(); errors.Is(err, context.DeadlineExceeded) {
			t.wait = min(t.wait+again/4, 10*time.Second)
			t.b.deleteConsumer(t.stream, c.name)
		}
		if err != nil {
			return err
		}
		if t.wait = 0; made.CachedInfo().Cluster != nil {
			c.server = made.CachedInfo().Cluster.Leader
		}
		if good(c.server) {
			return t.consume(ctx, c, made)
		}
		t.b.deleteConsumer(t.stream, c.name)
	}
	return store.ErrUnavailable
}

func (t *tail) consume(ctx context.Context, c *consumer, from jetstream.Consumer) (err error) {
	c.alive, c.fail = context.WithCancel(ctx)
	var count uint64
	c.reading, err = from.Consume(func(msg jetstream.Msg) {
		t.giving.Lock()
		defer t.giving.Unlock()
		meta, err := msg.Metadata()
		if count++; err != nil || meta.Sequence.Consumer != count { // one was lost on the way
			c.fail()
		}
		if c.fed || closed(c.switched) { // frames have moved the position since the consumer was made
			c.fail()
		}
		if c.alive.Err() == nil && meta.Sequence.Stream > t.last.Load() {
			t.each(msg, meta)
		}
	}, jetstream.PullMaxMessagesWithBytesLimit(aheadMessages, aheadBytes), jetstream.PullHeartbeat(time.Second),
		jetstream.ConsumeErrHandler(func(jetstream.ConsumeContext, error) { c.fail() }))
	if err != nil {
		c.fail()
		return err
	}
	t.stop()
	t.now = c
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

func (t *tail) stop() {
	if c := t.now; c != nil {
		c.fail()
		c.reading.Stop()
		t.b.deleteConsumer(t.stream, c.name)
		t.now = nil
	}
}

// deleteConsumer does not wait for the answer. If the request is lost, the consumer expires.
func (b *Inbox) deleteConsumer(stream, name string) {
	_ = b.Conn.PublishRequest("$JS.API.CONSUMER.DELETE."+stream+"."+name, nats.NewInbox(), nil)
}
