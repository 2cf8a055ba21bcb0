package inbox

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

const (
	checkEvery = 200 * time.Millisecond // while a client waits for the forwarder
	catchUpMax = 400 * time.Millisecond // for the node's own tails to reach a forwarder's position
	reopenMin  = 50 * time.Millisecond
	reopenMax  = 4 * time.Second
)

var (
	errBehind         = errors.New("this node has not caught up with the node that forwards stored messages")
	errForwarderStuck = errors.New("the node that forwards stored messages has stopped reading the store")
)

// feed keeps a gateway in a session with a forwarder. Without a live session, the tails read the
// whole store: at the start, after a fault, and while no store node can forward.
type feed struct {
	b       *Inbox
	current atomic.Pointer[feedSession]

	turn        int    // of the forwarders; it begins at random, which spreads gateways over them
	owed, tried uint64 // see tail; they belong to the goroutine that calls compare
}

// feedSession is the forward.Sink of one session.
type feedSession struct {
	*forward.Session
	b         *Inbox
	forwarder string
	wasLive   atomic.Bool
}

// Forwarder returns the node that forwards messages to this gateway, or "" while this node reads
// the whole store.
func (b *Inbox) Forwarder() string {
	if fed, _ := b.fed.Get(); fed {
		return b.feed.current.Load().forwarder
	}
	return ""
}

func (f *feed) run(ctx context.Context) {
	b := f.b
	f.turn = rand.IntN(1 << 16)
	for pause, failures := reopenMin, 0; ctx.Err() == nil; sleep(ctx, pause) {
		if !b.ready.Load() || !b.follows.loaded.Load() || !b.Conn.IsConnected() {
			pause = min(2*pause, checkEvery)
			continue
		}
		pause, failures = min(2*pause, reopenMax), failures+1
		node := f.choose(failures)
		if node == "" {
			continue
		}
		s := &feedSession{b: b, forwarder: node}
		began, err := time.Now(), f.serve(ctx, s)
		b.follows.cache.retry()
		if !s.wasLive.Load() || ctx.Err() != nil {
			b.Log.Debug("inbox: no session with a forwarder", "forwarder", node, "err", err)
			continue
		}
		b.Log.Info("inbox: this node reads all stored messages until a store node forwards them again", "forwarder", node, "err", err)
		if time.Since(began) > reopenMax { // a session that ends at once is retried more and more slowly
			pause, failures = reopenMin, 0
		}
	}
}

// choose prefers the node whose NATS server the gateway is connected to, but not at every attempt:
// that node may be of a release that does not forward.
func (f *feed) choose(attempt int) string {
	forwarders, _ := f.b.Peers()
	if own := f.b.Conn.ConnectedServerName(); attempt%4 != 0 && slices.Contains(forwarders, own) {
		return own
	}
	if len(forwarders) == 0 {
		return ""
	}
	f.turn++
	return forwarders[f.turn%len(forwarders)]
}

// serve runs a session to its end, and returns the reason.
func (f *feed) serve(ctx context.Context, s *feedSession) error {
	conn, address := f.b.Conn, nats.NewInbox()
	status := conn.StatusChanged(nats.RECONNECTING, nats.DISCONNECTED, nats.CLOSED)
	defer conn.RemoveStatusListener(status)
	s.Session = f.b.Receivers.names.Open(f.b.Node, s)
	f.current.Store(s)
	sub, err := conn.Subscribe(address, func(m *nats.Msg) { s.Receive(m.Data) })
	if err != nil {
		return s.End(err)
	}
	defer func() { _ = sub.Unsubscribe() }()
	var check <-chan time.Time
	for over := false; ; {
		requests, waiting := s.Requests()
		for _, r := range requests {
			if err := conn.PublishRequest(nodeSubject(subjectForward, s.forwarder), address, r); err != nil {
				return s.End(err)
			}
		}
		if over {
			return s.End(errDisconnected) // it returns the first reason
		}
		if waiting && check == nil {
			check = time.After(checkEvery)
		}
		select {
		case <-s.Wake():
		case <-check:
			check = nil
			s.Check()
		case <-s.Done():
			over = true
		case <-status:
			_ = s.End(errDisconnected)
		case <-ctx.Done():
			_ = s.End(ctx.Err())
		}
	}
}

func (f *feed) tick() {
	if s := f.current.Load(); s != nil {
		s.Tick()
	}
}

// end ends the session, if the node is a gateway and has one.
func (f *feed) end(reason error) {
	if f == nil {
		return
	}
	if s := f.current.Load(); s != nil {
		_ = s.End(reason)
	}
}

// compare ends a session that has not reached what the leader had at the look before.
func (f *feed) compare(info *jetstream.StreamInfo) {
	if f == nil {
		return
	}
	owed, t := f.owed, &f.b.messages
	f.owed = info.State.LastSeq
	if f.b.Forwarder() == "" || owed <= f.b.last.Load() || owed == f.tried || !t.giving.TryLock() { // or the node itself takes nothing
		return
	}
	t.giving.Unlock()
	f.tried = owed
	f.end(errForwarderStuck)
}

// CatchUp implements forward.Sink. It also makes sure that the node's positions belong to the
// history that the store has now: nothing else checks that while the tails are idle.
func (s *feedSession) CatchUp(at forward.Position) error {
	b, f := s.b, &s.b.follows
	ctx, cancel := context.WithTimeout(context.Background(), readMax)
	defer cancel()
	for end := time.Now().Add(catchUpMax); b.last.Load() < at.Messages || f.last.Load() < at.Follows; sleep(ctx, readyPoll) {
		if time.Now().After(end) {
			return errBehind
		}
	}
	last, lastRecord := b.last.Load(), f.last.Load()
	common, err := b.commonHistory(ctx, last)
	if err != nil {
		return err
	}
	records, err := b.js.Stream(ctx, streamFollows)
	if err == nil && (common < last || records.CachedInfo().State.LastSeq < lastRecord || f.stale.Load() || !f.loaded.Load()) {
		err = errRewound // or the leader is a moment behind a replica
	}
	return err
}

// SetLive implements forward.Sink.
func (s *feedSession) SetLive(live bool) {
	b := s.b
	if live {
		s.wasLive.Store(true)
	} else {
		b.heard.all.raise(max(b.last.Load(), b.arriving.Load()), b.storedAt.Load())
	}
	b.fed.Set(live)
}

// Accept implements forward.Sink.
func (s *feedSession) Accept(f *forward.Frame) {
	b := s.b
	for _, a := range f.Activity {
		b.heard.note(a.Group, a.Seq, a.StoredAt)
	}
	if m := f.Message; m != nil && m.Group {
		b.heard.note(forward.KeyOf(true, m.To), f.At.Messages, f.At.StoredAt)
	}
	raise(&b.storedAt, f.At.StoredAt)
	raise(&b.arriving, f.At.Messages)
}

// Deliver implements forward.Sink.
func (s *feedSession) Deliver(f *forward.Frame) {
	s.deliverMessage(f.Message, f.At.Messages)
	follows, seq := &s.b.follows, f.At.Follows
	follows.tail.giving.Lock()
	defer follows.tail.giving.Unlock()
	for _, r := range f.Records {
		follows.cache.take(r, seq)
	}
	// The position may go back: a lookup returns what the forwarder knows, whatever the tail has passed.
	if follows.last.Swap(seq) != seq {
		follows.inOrder(func() { follows.advance(seq) })
	}
}

func (s *feedSession) deliverMessage(m *forward.Message, seq uint64) {
	b := s.b
	b.messages.giving.Lock()
	defer b.messages.giving.Unlock()
	if seq <= b.last.Load() || seq > b.arriving.Load() { // the second after a rewind
		return
	}
	if m != nil && b.Arrived != nil {
		b.Arrived(&store.Message{Group: m.Group, To: m.To, Seq: seq, Until: m.Until, Stamp: m.Stamp, Data: m.Data})
	}
	b.last.Store(seq)
}
