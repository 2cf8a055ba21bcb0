package feed

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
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

func (g *Gateway) runSessions(ctx context.Context, tasks *sync.WaitGroup) {
	for pause, failures := reopenMin, 0; ctx.Err() == nil; streams.Sleep(ctx, pause) {
		if !g.log.Ready() || !g.records.loaded.Load() || !g.client.Conn.IsConnected() {
			pause = backoff.Next(pause, reopenMin, checkEvery)
			continue
		}
		pause = backoff.Next(pause, reopenMin, reopenMax)
		failures++
		node := g.choose(failures)
		if node == "" {
			continue
		}
		s := &session{client: g.client, log: g.log, records: g.records, forwarder: node}
		began := time.Now()
		err := g.serve(ctx, tasks, s)
		g.cache.retry()
		if !s.wasLive.Load() || ctx.Err() != nil {
			g.client.Log.Debug("inbox: no session with a forwarder", "forwarder", node, "err", err)
			continue
		}
		g.client.Log.Info("inbox: this node reads all stored messages until a store node forwards them again", "forwarder", node, "err", err)
		if time.Since(began) > reopenMax { // a session that ends at once is retried more and more slowly
			pause, failures = reopenMin, 0
		}
	}
}

// choose prefers the node whose NATS server the gateway is connected to, but not at every attempt:
// that node may be of a release that does not forward. It skips unreachable nodes if there is a choice.
func (g *Gateway) choose(attempt int) string {
	forwarders, _ := g.config.Peers()
	if reaches := g.config.Reaches; reaches != nil && slices.ContainsFunc(forwarders, reaches) {
		forwarders = slices.DeleteFunc(forwarders, func(node string) bool { return !reaches(node) })
	}
	if own := g.client.Conn.ConnectedServerName(); attempt%4 != 0 && slices.Contains(forwarders, own) {
		return own
	}
	if len(forwarders) == 0 {
		return ""
	}
	g.nextForwarder++
	return forwarders[g.nextForwarder%len(forwarders)]
}

// serve runs a session to its end, and returns the reason.
func (g *Gateway) serve(ctx context.Context, tasks *sync.WaitGroup, s *session) error {
	conn, address := g.client.Conn, nats.NewInbox()
	status := conn.StatusChanged(nats.RECONNECTING, nats.DISCONNECTED, nats.CLOSED)
	defer conn.RemoveStatusListener(status)
	s.Session = g.receivers.names.Open(g.config.Node, s)
	g.current.Store(s)
	sub, err := g.client.Subscribe(address, func(m *nats.Msg) { s.Receive(m.Data) })
	if err != nil {
		return s.End(err)
	}
	defer tasks.Go(sub.Close) // the next session need not wait for a busy loop
	var check <-chan time.Time
	for over := false; ; {
		requests, waiting := s.Requests()
		for _, r := range requests {
			if err := conn.PublishRequest(nodeSubject(subjectForward, s.forwarder), address, r); err != nil {
				return s.End(err)
			}
		}
		if over {
			return s.End(streams.ErrDisconnected) // it returns the first reason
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
			_ = s.End(streams.ErrDisconnected)
		case <-ctx.Done():
			_ = s.End(ctx.Err())
		}
	}
}

// session is the forward.Sink of one session with a forwarder.
type session struct {
	*forward.Session
	client    *streams.Client
	log       *msglog.Log
	records   *recordReader
	forwarder string
	wasLive   atomic.Bool
}

// CatchUp implements forward.Sink. It also makes sure that the node's positions belong to the
// history that the store has now: nothing else checks that while the tails are idle.
func (s *session) CatchUp(at forward.Position) error {
	ctx, cancel := context.WithTimeout(context.Background(), streams.RequestTimeout)
	defer cancel()
	for end := time.Now().Add(catchUpMax); s.log.Last() < at.Messages || s.records.last.Load() < at.Follows; streams.Sleep(ctx, streams.ReadyPoll) {
		if time.Now().After(end) {
			return errBehind
		}
	}
	last, lastRecord := s.log.Last(), s.records.last.Load()
	common, err := s.log.CommonHistory(ctx, last)
	if err != nil {
		return err
	}
	records, err := s.client.StreamUpto(ctx, streams.Follows, lastRecord)
	if err == nil && (common < last || records.CachedInfo().State.LastSeq < lastRecord || !s.records.current()) {
		err = streams.ErrRewound
	}
	return err
}

// SetLive implements forward.Sink.
func (s *session) SetLive(live bool) {
	if live {
		s.wasLive.Store(true)
	}
	s.log.SetForwarded(live)
	s.records.suspended.Set(live)
}

// Accept implements forward.Sink.
func (s *session) Accept(frame *forward.Frame) { s.log.AcceptFrame(frame) }

// Deliver implements forward.Sink.
func (s *session) Deliver(frame *forward.Frame) {
	s.log.DeliverFrame(frame)
	s.records.deliverFrame(frame)
}
