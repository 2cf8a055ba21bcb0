package figures

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Loop is one loop and the connections on it.
type Loop struct {
	*reactor.Loop
	Table *session.Table
}

// Loops add up what loops and the rooms that they share have counted.
type Loops struct {
	All       []Loop
	Shared    *conn.Shared
	Publisher *broker.Broker

	// Owned by who gathers.
	shaken    counterRate // TLS handshakes
	guards    guardRates
	logins    loginMeter
	service   serviceMeter
	overflows listenOverflows
	netstat   []byte    // a buffer
	spare     sync.Pool // *instrument.Snapshot, 40 KB each
}

// ask asks all loops at once; nil stands for one that is silent, which may still
// write to what it was given.
func (l *Loops) ask(ctx context.Context) (all []*instrument.Snapshot, ended bool) {
	all = make([]*instrument.Snapshot, len(l.All))
	errs := make([]error, len(l.All))
	var asked sync.WaitGroup
	for i := range l.All {
		asked.Go(func() {
			a, _ := l.spare.Get().(*instrument.Snapshot)
			if a == nil {
				a = new(instrument.Snapshot)
			}
			if errs[i] = l.All[i].Do(ctx, func() { l.All[i].Table.Snapshot(a) }); errs[i] == nil {
				all[i] = a
			}
		})
	}
	asked.Wait()
	return all, errors.Is(errors.Join(errs...), reactor.ErrEnded)
}

// Gather fills in what loops know, and completes s.Failures. One goroutine at a time may call it.
func (l *Loops) Gather(ctx context.Context, s *Sample) {
	now := reactor.MS(l.Shared.Clock.Now())
	var (
		t             stats.Totals
		recent, local hist.Log
		level         decay.Sum
		listenDrops   uint64
		served        serviceSum
		logins        admission.Backlog
	)
	all, ended := l.ask(ctx)
	s.ended = ended
	for i, a := range all {
		if a == nil {
			s.SilentLoop = append(s.SilentLoop, l.All[i].Index)
			continue
		}
		t.Add(&a.Totals)
		served.addLoop(a.Service, a.Unserved)
		recent.Merge(&a.Recent)
		local.Merge(&a.RecentLocal)
		s.Delays.Merge(&a.Latency)
		s.Turns.Merge(&a.Turns)
		s.Handshakes.Add(&a.TLS)
		logins.Add(a.Logins)
		level.Add(&a.Windows, now, uint32(min(a.Totals.Queued, math.MaxUint32)))
		addRates(&s.Stats, &a.Rates, now)
		s.Memory.SlabBytes += a.SlabBytes + a.BufferBytes
		s.Queued.Dropping += a.Dropping
		s.PacketLoss.Add(a.PacketLoss)
		s.Queued.Delayed += a.Delayed
		s.Queued.Abandoned += a.Abandoned
		s.Totals.AcceptErrors += a.AcceptErrors
		listenDrops += a.ListenDrops
		s.Loops = append(s.Loops, pushdapi.Loop{Loop: i, Conns: a.Live, Delivered: stats.Windows(a.Rates.Delivered.Read(now)),
			Queued: a.Totals.Queued, Inbox: l.All[i].Inbox(), TurnP99: float64(a.Turns.Quantile(0.99)) / 1e9})
		l.spare.Put(a)
	}
	s.Process.ListenOverflows = l.countOverflows(listenDrops, len(s.SilentLoop) == 0)
	s.Queued.Level = stats.Windows(level.Level)
	s.Latency, s.LocalLatency = pushdapi.QuantilesOf(&recent), new(pushdapi.QuantilesOf(&local))
	published := l.Publisher.Snapshot()
	l.service.addBrokerDrops(&served, published.Dropped)
	l.service.fill(s, &served, l.Shared, now)
	l.total(s, &t, &published)
	l.tls(s, now)
	s.Logins = l.logins.update(s.Mono, logins)
	l.guards.update(s, now)
	l.backlog(s)
	counts := l.Shared.Router.Counts()
	s.Users, s.Groups = counts.Users, counts.Groups
	s.Totals.RetainedEvicted = l.Shared.Router.Retained.Evicted()
	s.Memory.SlabBytes += l.Shared.Router.MemoryBytes()
	s.Memory.MessageBytes, s.Memory.MessageBytesMax = l.Shared.Messages.Bytes(), l.Shared.Messages.Max()
}

func addRates(s *pushdapi.Stats, r *instrument.Rates, now uint32) {
	add := func(to *pushdapi.Windows, rate *decay.Rate) {
		v := rate.Read(now)
		to.S1, to.S10, to.S100 = to.S1+v[0], to.S10+v[1], to.S100+v[2]
	}
	add(&s.Connections.Accepted, &r.Accepted)
	add(&s.Delivered, &r.Delivered)
	add(&s.BytesOut, &r.Bytes)
	add(&s.Received, &r.Received)
	add(&s.Dropped, &r.Dropped)
	add(&s.Closed, &r.Closed)
}

func (l *Loops) total(s *Sample, t *stats.Totals, c *broker.Counts) {
	for r, v := range c.Dropped {
		t.Dropped[r] += v
	}
	s.Connections.Total, s.Connections.ByProto = t.Conns(), t.OpenBy()
	s.Connections.Handshaking, s.Connections.Sampled = t.Handshaking(), t.Sampled
	s.Connections.Max = l.Shared.Knobs.ConnsMax.Get()
	pushdapi.TotalCounters.Add(&s.Totals, &t.Totals)
	pushdapi.TotalCounters.Add(&s.Totals, &c.Totals)
	s.Totals.DeadSeconds = float64(t.DeadMS) / 1e3
	s.PublishWaiting = c.Waiting
	s.StreamBusyPercent = 100 * c.StreamBusy
	s.DedupShortSeconds = c.ShortWindow.Seconds()
	s.CheckPublished, s.CheckDelivered = c.Probes, l.Shared.Meters.CheckDelivered.Load()
	s.DroppedBy, s.ClosedBy = t.DroppedBy(), t.ClosedBy()
	s.Queued.Messages, s.Queued.Bytes = t.Queued, t.QueuedBytes
	published, dropped := l.Publisher.Rates()
	s.Published = stats.Windows(published)
	s.Dropped.S1, s.Dropped.S10, s.Dropped.S100 = s.Dropped.S1+dropped[0], s.Dropped.S10+dropped[1], s.Dropped.S100+dropped[2]
}

func (l *Loops) tls(s *Sample, now uint32) {
	if l.Shared.TLS == nil {
		return
	}
	t := &s.Handshakes
	s.TLS = &pushdapi.TLS{ByVersion: t.Handshakes(), Resumed: t.Resumed, FailedBy: t.FailedBy(), Waiting: t.Waiting, Wait: pushdapi.QuantilesOf(&t.Waits)}
	s.TLS.Handshakes = l.shaken.update(now, sum(s.TLS.ByVersion))
	s.TLS.LastQuarter = l.Shared.TLS.LastQuarter()
	expires, failing := l.Shared.TLS.State()
	if s.TLS.Expires = expires; failing != nil {
		s.TLS.Failing = failing.Error()
	}
}

func (l *Loops) backlog(s *Sample) {
	soft := l.Shared.QueueKnobs.Soft.Get() / 100
	for i := range l.All {
		b := l.All[i].Table.Backlog(soft)
		s.Queued.Conns += b.Conns
		s.Queued.OverSoft += b.OverSoft
		s.Queued.OverHard += b.OverHard
		s.Queued.Late += b.Late
		s.Queued.LateRate += b.LateRate
		s.Queued.LateSeconds = max(s.Queued.LateSeconds, b.LateSeconds)
		s.Queued.UnackedBytes += b.UnackedBytes
		s.Queued.OldestSeconds = max(s.Queued.OldestSeconds, b.OldestSeconds)
	}
}
