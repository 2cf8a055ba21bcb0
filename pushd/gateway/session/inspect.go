package session

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Columns returns the statistics of all connections, which any goroutine may read.
func (t *Table) Columns() *stats.Columns { return t.conns.Cols }

// Source returns the loop's connections for a query, which any goroutine may run.
func (t *Table) Source() stats.Source {
	knobs := &t.node.QueueKnobs
	oldest := func(slot uint32) (uint32, bool) { return t.conns.Queues.OldestRacy(&t.conns.Conn(slot).Queue) }
	return stats.Source{Cols: t.conns.Cols, QueueMax: knobs.MessagesMax.Get(), QueueBytes: knobs.BytesMax.Get(),
		Age: t.Age, Fill: t.Fill, Oldest: oldest, Late: t.Late()}
}

// Meter returns the metrics of the loop.
func (t *Table) Meter() *instrument.Meter { return t.instruments.Meter }

// Late returns the clients that read late. Any goroutine may call it.
func (t *Table) Late() []stats.Late { return t.heartbeat.Late() }

// Ask pings a WebSocket client, to measure how late it reads. Call it on the loop.
func (t *Table) Ask(h push.Handle) { t.heartbeat.Ask(h) }

// Fill completes a row of top with what is not in the columns. From any
// goroutine: a record that changes meanwhile gives an old or a new value.
func (t *Table) Fill(h push.Handle, row *pushdapi.ConnRow) {
	c := t.conns.Conn(h.Slot())
	opened := c.Opened()
	users := atomic.LoadUint32((*uint32)(&c.Users))
	ident := atomic.LoadUint32(&t.conns.Cols.Ident[h.Slot()])
	row.Conn = h.String()
	row.Proto = push.Proto(ident >> 8).String()
	row.AgeSeconds = float64(uint32(t.node.Clock.Now()/1e6)-opened) / 1000
	row.User = t.node.Router.FirstOrAlias(h, router.Link(users))
}

// Age is how long ago the connection in a slot opened, in ms. From any goroutine.
func (t *Table) Age(slot uint32) uint32 {
	return reactor.MS(t.node.Clock.Now()) - t.conns.Conn(slot).Opened()
}

// Describe explains one connection, its socket included. Call it on the loop.
func (t *Table) Describe(h push.Handle) (d pushdapi.Conn, ok bool) {
	c := t.conns.At(h)
	if c == nil {
		return d, false
	}
	slot := h.Slot()
	t.Fill(h, &d.ConnRow)
	d.Users = t.node.Router.UsersAndAliases(h, c.Users)
	d.Groups = t.members.GroupNames(c)
	d.Labels = t.labels(slot, c)
	d.Peer = t.conns.PeerOf(c).String()
	d.State = c.State().String()
	d.LastSeenAgo = float64(t.heartbeat.IdleMS(slot)) / 1000
	d.Queued, d.Bytes = int64(c.Queue.Count), int64(c.Queue.Bytes)
	d.QueueLimit, d.QueueBytesMax = t.node.QueueKnobs.MessagesMax.Get(), t.node.QueueKnobs.Bytes(c.Queue.App)
	if at, waits := t.conns.Queues.Oldest(&c.Queue); waits {
		d.OldestSeconds = float64(t.conns.NowMS-at) / 1000
	}
	d.Drops = uint64(t.conns.Cols.Drops[slot])
	d.RTTSeconds = float64(t.conns.Cols.RTT[slot]) / 1e6
	d.LateSeconds = float64(t.heartbeat.LateBy(h.Slot())) / 1000
	d.Totals.Offered = uint64(c.Queue.Seq)
	d.Totals.Delivered, d.Totals.BytesOut = t.out.Sent(slot)
	d.Totals.Received = t.in.Received(slot)
	src := t.Source()
	src.Describe(slot, t.conns.NowMS, &d)
	if c.Silent() {
		d.TimeoutSeconds = t.heartbeat.TimeLeft(slot, c, time.Duration(d.SilentSeconds*float64(time.Second))).Seconds()
	}
	d.Harms = t.conns.Harms(slot, c)
	unacked := t.conns.Cols.Unacked(slot)
	d.UnackedBytes, d.UnackedSeconds = int64(unacked.Bytes), unacked.Seconds()
	d.TCP = t.describeTCP(h, c)
	if a, ok := t.conns.TLSConns.About(slot); ok {
		d.TLS = &pushdapi.ConnTLS{Version: a.Version, Suite: a.Suite, Resumed: a.Resumed}
	}
	d.LoopTurn = t.instruments.Meter.TurnP99()
	return d, true
}

func (t *Table) describeTCP(h push.Handle, c *conn.Conn) *pushdapi.TCP {
	info, ok := t.conns.TCPInfo(c.FD())
	if !ok {
		return nil
	}
	outq, err := unix.IoctlGetInt(c.FD(), unix.TIOCOUTQ)
	if err != nil {
		outq = 0
	}
	tcp := tcpOf(info, outq)
	tcp.RecentSegments, tcp.RecentLost = t.heartbeat.RecentLoss(h)
	return tcp
}

// Snapshot copies the loop's metrics. Call it on the loop.
func (t *Table) Snapshot(s *instrument.Snapshot) {
	t.Meter().Snapshot(s)
	s.PacketLoss = t.heartbeat.PacketLoss()
}

// epitaph is what the ring of closed connections keeps.
func (t *Table) epitaph(slot uint32, c *conn.Conn, l output.Ending) stats.ClosedConn {
	h := t.conns.Handle(slot)
	delivered, _ := t.out.Sent(slot)
	e := stats.ClosedConn{
		Handle: h, User: t.node.Router.FirstOrAlias(h, c.Users), Proto: c.Proto(), Reason: c.Why, Detail: l.Detail,
		At: t.node.Clock.Wall(t.loop.Now()), Age: time.Duration(t.conns.NowMS-c.Opened()) * time.Millisecond,
		Delivered: delivered, Received: t.in.Received(slot), Drops: t.conns.Cols.Drops[slot],
		Queued: c.Queue.Count, QueuedB: c.Queue.Bytes, RTT: t.conns.Cols.RTT[slot], Peer: t.conns.PeerOf(c),
		Labels: t.labels(slot, c), Groups: t.closedGroups(c),
		Refused: l.Refused || c.Proto() == push.ProtoNone && refusesBeforeRequest(c.Why), ClaimedUser: l.ClaimedUser,
	}
	if l.App != "" {
		e.Labels.App = l.App
	}
	if l.Messages > 0 {
		e.Queued, e.QueuedB = l.Messages, l.Bytes
	}
	if w := t.conns.Queues.Window(&c.Queue); w != nil {
		s := w.Snapshot(t.conns.NowMS, t.conns.NowMS-c.Opened(), c.Queue.Count)
		e.In10, e.Out10, e.Peak100 = float32(s.In[1]), float32(s.Out[1]), float32(s.Peak[2])
	}
	return e
}

// refusesBeforeRequest reports whether a reason can end a connection before its request is read.
func refusesBeforeRequest(why push.CloseReason) bool {
	return why == push.CloseProxy || why == push.CloseTLS || why == push.CloseTLSBusy || why == push.CloseHandshakePressure
}

// Backlog sums the queues of the loop that hold something; soft is the share of
// a bound above which a connection counts as over soft. From any goroutine: it
// reads the backlog column and looks at the queues that are not empty.
func (t *Table) Backlog(soft float64) (b Backlog) {
	now := uint32(t.node.Clock.Now() / 1e6)
	for slot := uint32(1); slot < t.conns.Cols.Used.Load(); slot++ {
		n := atomic.LoadUint32(&t.conns.Cols.Queued[slot])
		if n == 0 {
			continue
		}
		b.Conns++
		limit := t.queueLimit(n, atomic.LoadUint32(&t.conns.Cols.QBytes[slot]))
		if float64(n) >= soft*limit {
			b.OverSoft++
		}
		if float64(n) >= limit {
			b.OverHard++
		}
		if at, ok := t.conns.Queues.OldestRacy(&t.conns.Conn(slot).Queue); ok && t.conns.Cols.SilentSeconds(slot, now) == 0 {
			b.OldestSeconds = max(b.OldestSeconds, float64(int32(now-at))/1000)
		}
	}
	src := stats.Source{Cols: t.conns.Cols, Late: t.Late()}
	src.EachLate(func(slot uint32) {
		unacked, reads := src.Cols.Unacked(slot), src.ReadsLate(slot, now)
		b.Late++
		b.UnackedBytes += int64(unacked.Bytes)
		b.LateSeconds = max(b.LateSeconds, reads, unacked.Seconds())
		if src.Cols.SilentSeconds(slot, now) == 0 { // phones vanish all the time, which must not trigger alerts and guards
			b.OldestSeconds = max(b.OldestSeconds, reads, unacked.Seconds())
		}
		if win := atomic.LoadUint32(&src.Cols.WinOf[slot]); win != 0 {
			b.LateRate += src.Cols.Win[win-1].Rate(decay.QuantityOut, 1, now)
		}
	})
	return b
}

func (t *Table) queueLimit(queued, bytes uint32) float64 {
	return stats.QueueLimit(float64(t.node.QueueKnobs.MessagesMax.Get()), float64(t.node.QueueKnobs.BytesMax.Get()), queued, bytes)
}

// Backlog sums the queues that hold something.
type Backlog struct {
	Conns, OverSoft, OverHard int64
	Late                      int64   // connections whose client reads or acknowledges late, with a queue or without
	LateSeconds, LateRate     float64 // see pushdapi.Queued
	UnackedBytes              int64
	OldestSeconds             float64 // age of what has waited longest, here or in the kernels, for a client that answers
}

// Glance is what a watcher sees of a connection and its loop at one moment.
type Glance struct {
	Queued  int64
	Oldest  float64            // age of the first message queued, in seconds
	TCP     *pushdapi.TCP      // nil when the socket could not be asked
	Walking bool               // a broadcast or group send is under way on the loop
	Thread  int                // of the kernel, that runs the loop
	Drops   uint32             // messages dropped since it opened
	Why     push.DropReason    // of the latest
	Late    float64            // seconds by which the client reads late
	Wait    float64            // see stats.Source.Wait, for the last second
	Transit instrument.Transit // since some earlier glance
}

// Glance looks at a connection; false if it is gone. Call it on the loop.
func (t *Table) Glance(h push.Handle) (g Glance, ok bool) {
	c := t.conns.At(h)
	if c == nil {
		return g, false
	}
	g = Glance{Queued: int64(c.Queue.Count), TCP: t.describeTCP(h, c), Walking: t.delivery.Active(), Thread: unix.Gettid(),
		Drops: t.conns.Cols.Drops[h.Slot()], Why: c.Queue.Why(), Late: float64(t.heartbeat.LateBy(h.Slot())) / 1000}
	src := t.Source()
	g.Wait = src.Wait(h.Slot(), 0, reactor.MS(t.loop.Now()))
	g.Transit = t.instruments.Meter.TransitOf(h.Slot())
	if at, waits := t.conns.Queues.Oldest(&c.Queue); waits {
		// At least 0: a message that came in this very turn may be newer than
		// the turn's clock.
		g.Oldest = float64(max(0, int32(reactor.MS(t.loop.Now())-at))) / 1000
	}
	return g, true
}

var tcpStates = [...]string{"", "established", "syn-sent", "syn-recv", "fin-wait-1", "fin-wait-2", "time-wait",
	"close", "close-wait", "last-ack", "listen", "closing"}

func tcpOf(i *unix.TCPInfo, outq int) *pushdapi.TCP {
	state := "unknown"
	if int(i.State) < len(tcpStates) {
		state = tcpStates[i.State]
	}
	return &pushdapi.TCP{
		State:             state,
		RTTSeconds:        float64(i.Rtt) / 1e6,
		RTTVarSeconds:     float64(i.Rttvar) / 1e6,
		Retransmits:       i.Total_retrans,
		Needless:          i.Dsack_dups,
		SegmentsOut:       i.Segs_out,
		Lost:              i.Lost,
		CongestionWindow:  i.Snd_cwnd,
		UnsentBytes:       i.Notsent_bytes,
		UnackedSegments:   i.Unacked,
		BusySeconds:       float64(i.Busy_time) / 1e6,
		RwndLimited:       float64(i.Rwnd_limited) / 1e6,
		SndbufLimited:     float64(i.Sndbuf_limited) / 1e6,
		SendBufferBytes:   uint32(max(0, outq)),
		LastReceivedAgo:   float64(i.Last_data_recv) / 1e3,
		LastAckAgo:        float64(i.Last_ack_recv) / 1e3,
		LastSentAgo:       float64(i.Last_data_sent) / 1e3,
		AckedBytes:        i.Bytes_acked,
		DeliveryRateBytes: i.Delivery_rate,
		Probes:            i.Probes,
	}
}
