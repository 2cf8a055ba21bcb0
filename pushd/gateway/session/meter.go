package session

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/hist"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// meter is the loop's own figures.
type meter struct {
	*records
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
}

// markEvery is the least time in ms that recent latency is of; the most is
// twice that.
const markEvery = 10_000

// tick brings rates and marks up to date.
func (m *meter) tick() {
	m.countRates()
	if m.nowMS-m.marked >= markEvery {
		m.marks[0], m.marks[1], m.marked = m.marks[1], m.latency, m.nowMS
		m.localMarks[0], m.localMarks[1] = m.localMarks[1], m.local
		m.transits.expire(m.nowMS)
	}
}

// delivered counts the latency of a message that is now in a connection's socket.
func (m *meter) delivered(slot uint32, meta *slab.Meta, now int64) {
	m.local.Record(m.sinceConnected(slot, now-meta.At, now))
	m.latency.Record(now - meta.At + int64(meta.Transit.Duration()))
	if meta.Transit != 0 && len(m.transits) > 0 {
		m.transits.count(slot, meta.Transit)
	}
}

// sinceConnected limits a message's wait to the age of its connection, both in ns. The time that a
// replayed message has waited for an absent client says nothing about the speed of this node.
func (m *meter) sinceConnected(slot uint32, wait, now int64) int64 {
	const ms = 1e6
	if wait <= ms {
		return wait
	}
	return min(wait, (int64(reactor.MS(now)-m.conns[slot].opened)+1)*ms)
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
	NowMS        uint32
	Live         int64
	BufferBytes  int64
	SlabBytes    int64
	AcceptErrors uint64
	ListenDrops  uint64
}

// Rates are a loop's decayed rates.
type Rates struct {
	Accepted, Offered, Delivered, Bytes, Received, Dropped, Closed decay.Rate
}

// Snapshot copies the loop's figures. Call it on the loop.
func (m *meter) Snapshot(s *Snapshot) {
	m.countRates()
	s.Totals = m.allTotals()
	s.Rates, s.Windows, s.Latency, s.Turns = m.rates, m.windows, m.latency, m.turns
	s.Recent = m.latency
	s.Recent.Since(&m.marks[0])
	s.RecentLocal = m.local
	s.RecentLocal.Since(&m.localMarks[0])
	m.tls.Snapshot(&s.TLS)
	s.NowMS = m.nowMS
	s.Live = int64(m.slots.Live())
	s.BufferBytes = m.buffers.Used()
	s.SlabBytes, _ = m.mapping.Used()
	s.SlabBytes += m.tls.Used()
	s.AcceptErrors, s.ListenDrops = m.Loop.AcceptErrors, m.Loop.ListenDrops()
}

// Upgraded counts that the node has gone on with this program. Call it on the loop.
func (m *meter) Upgraded() { m.totals.Upgrades++ }

// allTotals adds what the queues count themselves.
func (m *meter) allTotals() stats.Totals {
	all := m.totals
	all.Queued, all.QueuedBytes = m.queues.Messages, m.queues.MessageBytes
	for r, n := range m.queues.Dropped {
		all.Dropped[r] += n
	}
	return all
}

// Queued is the number of messages in all queues of the loop at the end of its
// last turn; from any goroutine.
func (m *meter) Queued() int64 { return m.backlog.Load() }

// countRates brings the decayed rates up to the totals, at each tick and before
// they are read.
func (m *meter) countRates() {
	all := m.allTotals()
	was := &m.counted
	add := func(r *decay.Rate, now, before uint64) { r.Spread(m.nowMS, now-before) }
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
func (m *meter) Turns(to *hist.Log) { *to = m.turns }

func (m *meter) endTurn() {
	if queued := uint32(m.queues.Messages); queued != m.queued {
		m.windows.Add(m.nowMS, 0, 0, 0, m.queued, queued)
		m.queued = queued
		m.backlog.Store(m.queues.Messages)
	}
	m.turns.Record(m.Clock.Now() - m.Loop.Now())
}
