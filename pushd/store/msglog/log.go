// Package msglog is a node's access to the message log of a shard. A Writer appends messages. A Log reads them as
// they are stored, holds the node's position, and moves that position when the store is restored or lost.
package msglog

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/timing/signal"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/digest"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config is the input of New. All functions are required.
type Config struct {
	// Arrived is store.Events.Arrived. It begins after the position From. If From is 0, it begins with the messages
	// that were stored after Since, or with new messages if Since is zero too.
	Arrived func(*store.Message)
	From    uint64
	Since   time.Time
	// Read gets every record that the node reads from the stream, with the position before it. A blank has no receiver.
	Read func(after uint64, subject string, m *store.Message, storedAt time.Time)
	// Rewound reports that the store no longer has the messages after a position, and will use their positions again.
	Rewound func(to uint64)
	// Restored reports that a backup was restored.
	Restored func()
	// Damaged reports that the connected clients must read from the store again, to get a gap for messages
	// that it has lost; see Log.Lost.
	Damaged func()
	// Losses is that of the node's previous Log for the shard. It may be nil.
	Losses *Losses
	// Polled gets the state of the message stream every streams.PollInterval. It must not wait.
	Polled func(*jetstream.StreamInfo)
}

// Feed is the node's part in forwarding messages from store nodes to gateways.
type Feed interface {
	// Forward gets each message that the node has read from the stream, before Arrived does.
	Forward(*store.Message)
	// CheckProgress gets the position of the leader's newest message at each poll.
	CheckProgress(end uint64)
	// Reposition calls move, which changes the node's position without a message, and ends the sessions that
	// depend on the old position.
	Reposition(move func())
}

// Log reads the message stream while Run runs. Its methods may be called from any goroutine.
type Log struct {
	Digest digest.Digest // of the messages that this node has read from the stream; see DigestKey

	client      *streams.Client
	provisioner *provision.Provisioner
	config      Config
	feed        Feed // set by Run
	tail        *streams.Tail
	suspended   signal.Signal[bool] // a forwarder replaces the tail

	delivering sync.Mutex    // held while last changes
	message    store.Message // reused under delivering
	afterHole  uint64        // how many further messages follow a hole; under delivering
	last       atomic.Uint64 // the newest message that Arrived has finished with
	arriving   atomic.Uint64 // the newest message that Arrived has begun with
	storedAt   atomic.Int64  // the store's time of the newest message that was read, in ns since 1970
	leaderEnd  atomic.Uint64 // the leader has all messages up to here
	groups     groupActivity

	ready    atomic.Bool
	info     atomic.Pointer[jetstream.StreamInfo] // of the last poll
	restores restores
	health   health

	losses *Losses
}

// New returns a Log that is not ready yet.
func New(client *streams.Client, provisioner *provision.Provisioner, config Config) *Log {
	l := &Log{client: client, provisioner: provisioner, config: config, losses: cmp.Or(config.Losses, &Losses{})}
	l.last.Store(config.From)
	l.Digest.Reset(config.From)
	l.groups.from.Store(config.From)
	l.info.Store(&jetstream.StreamInfo{})
	l.restores.latest.Store(&streams.RestoredSpan{})
	l.tail = streams.NewTail(client, streams.TailConfig{Stream: streams.Messages, Position: l.Last, Deliver: l.deliver,
		Delivering: &l.delivering, Check: l.checkHistory, Suspended: &l.suspended, PollSuspended: true})
	return l
}

// DigestKey returns the name in Log.Digest for the subject of a message. It is the same on all nodes.
func DigestKey(subject string) uint64 {
	hash := store.Hash([]byte(subject))
	return hash ^ hash>>32
}

// Ready reports whether the streams are open.
func (l *Log) Ready() bool { return l.ready.Load() }

// Last is the position up to which Arrived was given every message that it must get.
func (l *Log) Last() uint64 { return l.last.Load() }

// Began is the position after which this node has seen every stored message that had a receiver here.
func (l *Log) Began() uint64 { return l.groups.from.Load() }

// Head is like Last, but includes a message that is being delivered. A client that subscribes now must read
// all messages up to Head from the store.
func (l *Log) Head() uint64 { return max(l.last.Load(), l.arriving.Load()) }

// Info returns the state of the message stream at the last poll. The caller must not change it.
func (l *Log) Info() *jetstream.StreamInfo { return l.info.Load() }

// Run opens the streams as soon as the store responds, and reads messages until ctx is done.
func (l *Log) Run(ctx context.Context, f Feed) {
	l.feed = f
	for logged := false; ctx.Err() == nil; {
		err := l.open(ctx)
		if err == nil {
			err = l.tail.Open(ctx)
		}
		l.health.opened(err)
		if err == nil {
			logged = false
			l.read(ctx)
			continue
		}
		if ctx.Err() == nil && !logged {
			l.client.Log.Warn("inbox: waiting for the message store to become available", "err", err)
			logged = true
		}
		streams.Sleep(ctx, streams.RetryDelay)
	}
}

// open opens the streams and finds the position from which to read.
func (l *Log) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	info, err := l.provisioner.Open(ctx)
	if _, paused := errors.AsType[*streams.PausedError](err); paused {
		l.restores.paused.Store(true)
	}
	if err != nil {
		return err
	}
	if !streams.HasLeader(info) {
		return streams.ErrNoLeader
	}
	l.setInfo(info)
	if l.last.Load() == 0 {
		start, err := l.startPosition(ctx, &info.State)
		if err != nil {
			return err
		}
		l.groups.from.Store(start)
		l.last.Store(start)
		l.Digest.Reset(start)
	}
	l.passRestore(info)
	l.checkLoss(ctx, info)
	l.losses.wasOpen = true
	return nil
}

// startPosition returns the position that corresponds to Config.Since.
func (l *Log) startPosition(ctx context.Context, state *jetstream.StreamState) (uint64, error) {
	since := l.config.Since
	if since.IsZero() || state.Msgs == 0 || !state.LastTime.After(since) {
		return state.LastSeq, nil
	}
	_, next, err := l.client.GetIfExists(ctx, streams.Messages, streams.FirstSince(since))
	if refusal, ok := errors.AsType[*jetstream.APIError](err); ok && refusal.Code == 400 { // the server cannot search by time
		err = nil
	}
	if next == 0 {
		return state.LastSeq, err
	}
	return next - 1, err
}

// read delivers messages until the streams have to be opened again.
func (l *Log) read(ctx context.Context) {
	if l.client.Replicas > 1 { // a server that has just started may have no route for writes yet
		soon, cancel := context.WithTimeout(ctx, pauseMax(l.client))
		awaitLeader(soon, l.client.Conn)
		cancel()
	}
	l.ready.Store(true)
	defer l.ready.Store(false)
	l.tail.Run(ctx, func(info *jetstream.StreamInfo) bool {
		l.setInfo(info)
		if !streams.HasLeader(info) {
			return true
		}
		if l.restores.interrupts(info) || engine.Losses(info).Lost().Before != l.losses.known {
			return false
		}
		l.feed.CheckProgress(info.State.LastSeq)
		changed, err := l.provisioner.Reconcile(ctx, info)
		if err == nil && changed != info {
			l.setInfo(changed)
		}
		return !errors.Is(err, provision.ErrForeign)
	})
}

func (l *Log) setInfo(info *jetstream.StreamInfo) {
	if streams.HasLeader(info) {
		l.health.sawLeader(provision.RetentionOf(info))
		l.health.sawReplicas(info)
	}
	l.info.Store(info)
	l.config.Polled(info)
}

func (l *Log) deliver(msg jetstream.Msg, meta *jetstream.MsgMetadata) {
	if l.restores.stopsAt(msg.Headers()) {
		return
	}
	raise(&l.storedAt, meta.Timestamp.UnixNano())
	m := &l.message
	m.Seq = meta.Sequence.Stream
	m.Time = meta.Timestamp.UnixMilli()
	m.AfterHole = l.followsHole(meta)
	l.Digest.Add(DigestKey(msg.Subject()), m.Seq, l.Info().State.FirstSeq)
	isMessage := streams.ReadMessage(m, msg.Subject(), msg.Headers(), msg.Data())
	l.config.Read(l.last.Load(), msg.Subject(), m, meta.Timestamp)
	if isMessage {
		if m.Group {
			l.groups.note(forward.KeyOf(true, m.To), m.Seq, l.storedAt.Load())
		}
		if streams.IsChange(msg.Subject()) {
			raise(&l.groups.changes[forward.KeyOf(m.Group, m.To)%activityBuckets], m.Seq)
		}
		l.feed.Forward(m)
		raise(&l.arriving, m.Seq)
		l.config.Arrived(m)
	}
	l.last.Store(meta.Sequence.Stream)
}
