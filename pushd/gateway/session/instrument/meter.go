package instrument

import (
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Meter is the loop's own figures.
type Meter struct {
	conns      *conn.Records
	node       *conn.Core
	loop       *reactor.Loop
	queues     *queue.Set
	counted    stats.Totals // what rates have been told
	rates      Rates
	windows    decay.Windows // of all queues of the loop together: level and peak
	latency    hist.Log      // publish to socket
	marks      [2]hist.Log   // latency as it was 10 to 20 s and 0 to 10 s ago
	marked     uint32        // ms clock of the newer one
	local      hist.Log      // the part of latency that is spent on this node
	localMarks [2]hist.Log
	transits   transits
	turns      hist.Log     // length of turns
	queued     uint32       // messages in all queues at the end of the last turn
	backlog    atomic.Int64 // the same for any goroutine

	dropping, abandoned, delayed outcome.Conns // see pushdapi.Queued
}

// markEvery is the least time in ms that recent latency is of; the most is
// twice that.
const markEvery = 10_000

// Advance brings rates and marks up to date.
func (m *Meter) Advance() {
	m.countRates()
	if m.conns.NowMS-m.marked >= markEvery {
		m.marks[0], m.marks[1], m.marked = m.marks[1], m.latency, m.conns.NowMS
		m.localMarks[0], m.localMarks[1] = m.localMarks[1], m.local
		m.transits.expire(m.conns.NowMS)
		m.dropping.Rotate()
		m.abandoned.Rotate()
		m.delayed.Rotate()
	}
}

// Dropped notes the connection whose queue has dropped a message.
func (m *Meter) Dropped(slot uint32, why push.DropReason) {
	switch why {
	case push.DropClosed:
		m.abandoned.Add(slot, m.conns.Conn(slot).Gen())
	case push.DropOverflow, push.DropTTL, push.DropDisconnect:
		m.dropping.Add(slot, m.conns.Conn(slot).Gen())
	}
}

// Delivered counts the latency of a message that is now in a connection's socket, and returns the part of it that was
// spent on this node.
func (m *Meter) Delivered(slot, openedMS uint32, meta *slab.Meta, now int64) time.Duration {
	wait := sinceConnected(openedMS, now-meta.At, now)
	m.local.Record(wait)
	if wait > int64(pushdapi.Timely) {
		m.delayed.Add(slot, uint16(openedMS))
	}
	m.latency.Record(wait + int64(meta.Transit.Duration()))
	if meta.Transit != 0 && len(m.transits) > 0 {
		m.transits.count(slot, meta.Transit)
	}
	return time.Duration(wait)
}

// sinceConnected limits a message's wait to the age of its connection, both in ns. The time that a
// replayed message has waited for an absent client says nothing about the speed of the fleet.
func sinceConnected(openedMS uint32, wait, now int64) int64 {
	const ms = 1e6
	if wait <= ms {
		return wait
	}
	return min(wait, (int64(reactor.MS(now)-openedMS)+1)*ms)
}

// Snapshot is one loop's figures at one instant.
type Snapshot struct {
	Totals       stats.Totals
	Rates        Rates
	Windows      decay.Windows // of all queues of the loop together
	Latency      hist.Log      // publish to socket, since the start
	Recent       hist.Log      // the same over the last 10 to 20 s
	RecentLocal  hist.Log      // the part of Recent that was spent on this node
	Turns        hist.Log
	TLS          tlsconn.Totals
	Logins       admission.Backlog
	NowMS        uint32
	Live         int64
	BufferBytes  int64
	SlabBytes    int64
	AcceptErrors uint64
	ListenDrops  uint64
	PacketLoss   pushdapi.PacketLoss
	Service      map[uint8]pushdapi.ServiceTotals // by application ID
	Unserved     service.Users

	Dropping, Abandoned, Delayed int64 // see pushdapi.Queued
}

// Rates are a loop's decayed rates.
type Rates struct {
	Accepted, Offered, Delivered, Bytes, Received, Dropped, Closed decay.Rate
}

// Snapshot copies the loop's figures. Call it on the loop.
func (m *Meter) Snapshot(s *Snapshot) {
	m.countRates()
	s.Totals = m.AllTotals()
	s.Rates, s.Windows, s.Latency, s.Turns = m.rates, m.windows, m.latency, m.turns
	s.Recent = m.latency
	s.Recent.Since(&m.marks[0])
	s.RecentLocal = m.local
	s.RecentLocal.Since(&m.localMarks[0])
	m.conns.TLSConns.Snapshot(&s.TLS)
	s.Logins = m.conns.Admission.Backlog(m.loop.Now())
	s.Dropping, s.Abandoned, s.Delayed = m.dropping.Count(), m.abandoned.Count(), m.delayed.Count()
	s.Service, s.Unserved = m.conns.Ledger.Totals(), m.conns.UnservedUsers()
	s.NowMS = m.conns.NowMS
	s.Live = int64(m.conns.Live())
	s.BufferBytes = m.conns.Buffers.Used()
	s.SlabBytes = m.conns.MemoryUsed()
	s.AcceptErrors, s.ListenDrops = m.loop.AcceptErrors, m.loop.ListenDrops()
}

// ContinueRates keeps the totals that an upgrade has brought out of the rates.
func (m *Meter) ContinueRates() { m.counted = m.AllTotals() }

// TurnP99 returns the 99th percentile of the loop's turns, in seconds.
func (m *Meter) TurnP99() float64 { return float64(m.turns.Quantile(0.99)) / 1e9 }

// TransitOf returns the Transit of a connection since the first call for it.
func (m *Meter) TransitOf(slot uint32) Transit { return m.transits.glance(slot, m.conns.NowMS) }

// Upgraded counts that the node has gone on with this program. Call it on the loop.
func (m *Meter) Upgraded() { m.conns.Totals.Upgrades++ }

// AllTotals adds what the queues count themselves.
func (m *Meter) AllTotals() stats.Totals {
	all := m.conns.Totals
	all.Queued, all.QueuedBytes = m.queues.Messages, m.queues.MessageBytes
	for r, n := range m.queues.Dropped {
		all.Dropped[r] += n
	}
	return all
}

// Queued is the number of messages in all queues of the loop at the end of its
// last turn; from any goroutine.
func (m *Meter) Queued() int64 { return m.backlog.Load() }

// countRates brings the decayed rates up to the totals, at each tick and before
// they are read.
func (m *Meter) countRates() {
	all := m.AllTotals()
	was := &m.counted
	add := func(r *decay.Rate, now, before uint64) { r.Spread(m.conns.NowMS, now-before) }
	add(&m.rates.Accepted, all.Accepted, was.Accepted)
	add(&m.rates.Offered, all.Offered, was.Offered)
	add(&m.rates.Delivered, all.Delivered, was.Delivered)
	add(&m.rates.Bytes, all.BytesOut, was.BytesOut)
	add(&m.rates.Received, all.Received, was.Received)
	add(&m.rates.Dropped, all.DroppedTotal(), was.DroppedTotal())
	add(&m.rates.Closed, all.ClosedTotal(), was.ClosedTotal())
	*was = all
}

// Turns copies the histogram of the lengths of turns. Call it on the loop.
func (m *Meter) Turns(to *hist.Log) { *to = m.turns }

// EndTurn records the length of a turn and the backlog after it.
func (m *Meter) EndTurn() {
	if queued := uint32(m.queues.Messages); queued != m.queued {
		m.windows.Add(m.conns.NowMS, 0, 0, 0, m.queued, queued)
		m.queued = queued
		m.backlog.Store(m.queues.Messages)
	}
	m.turns.Record(m.node.Clock.Now() - m.loop.Now())
}
