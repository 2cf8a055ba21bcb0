package session

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/delivery"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/heartbeat"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// view is what others may see of single connections.
type view struct {
	*conn.Records
	members  *members.Set
	meter    *instrument.Meter
	answers  *heartbeat.Answers
	delivery *delivery.Delivery
}

// Fill completes a row of top with what is not in the columns. From any
// goroutine: a record that changes meanwhile gives an old or a new value.
func (v *view) Fill(h push.Handle, row *pushdapi.ConnRow) {
	c := &v.Conns[h.Slot()]
	opened := atomic.LoadUint32(&c.Opened)
	users := atomic.LoadUint32((*uint32)(&c.Users))
	ident := atomic.LoadUint32(&v.Cols.Ident[h.Slot()])
	row.Conn = h.String()
	row.Proto = push.Proto(ident >> 8).String()
	row.AgeSeconds = float64(uint32(v.Clock.Now()/1e6)-opened) / 1000
	row.User = v.Router.First(h, router.Link(users))
}

// Age is how long ago the connection in a slot opened, in ms. From any goroutine.
func (v *view) Age(slot uint32) uint32 {
	return reactor.MS(v.Clock.Now()) - atomic.LoadUint32(&v.Conns[slot].Opened)
}

// Describe explains one connection, its socket included. Call it on the loop.
func (v *view) Describe(h push.Handle) (d pushdapi.Conn, ok bool) {
	c := v.At(h)
	if c == nil {
		return d, false
	}
	slot := h.Slot()
	v.Fill(h, &d.ConnRow)
	d.Users = v.Router.Users(h, c.Users)
	for _, g := range v.members.Groups.Groups(c.Groups) {
		d.Groups = append(d.Groups, v.Router.GroupName(g))
	}
	d.Peer = v.PeerOf(c).String()
	d.State = c.State.String()
	d.LastSeenAgo = float64(v.NowMS-v.LastSeen[slot]) / 1000
	d.Queued, d.Bytes = int64(c.Queue.Count), int64(c.Queue.Bytes)
	d.QueueLimit, d.QueueBytesMax = v.QueueKnobs.MessagesMax.Get(), v.QueueKnobs.Bytes(c.Queue.App)
	if at, waits := v.Queues.Oldest(&c.Queue); waits {
		d.OldestSeconds = float64(v.NowMS-at) / 1000
	}
	d.Drops = uint64(v.Cols.Drops[slot])
	d.RTTSeconds = float64(v.Cols.RTT[slot]) / 1e6
	d.LateSeconds = float64(c.LateBy(v.NowMS)) / 1000
	d.Totals.Offered, d.Totals.Delivered = uint64(c.Queue.Seq), uint64(c.Delivered)
	d.Totals.BytesOut, d.Totals.Received = c.BytesOut, uint64(c.Received)
	v.describeRates(c, &d)
	d.Wait = stats.AtLeast(d.Wait, d.LateSeconds)
	d.TCP = v.describeTCP(c)
	if a, ok := v.TLSConns.About(slot); ok {
		d.TLS = &pushdapi.ConnTLS{Version: a.Version, Suite: a.Suite, Resumed: a.Resumed}
	}
	d.LoopTurn = v.meter.TurnP99()
	return d, true
}

func (v *view) describeRates(c *conn.Conn, d *pushdapi.Conn) {
	var w decay.Windows
	if p := v.Queues.Window(&c.Queue); p != nil {
		w = *p
	} else {
		w.At = v.NowMS
	}
	s := w.Snapshot(v.NowMS, v.NowMS-c.Opened, c.Queue.Count)
	d.Rates = stats.Rates(&s)
	d.WaitBy, d.DrainBy = stats.EstimatesBy(&s, float64(c.Queue.Count), v.queueLimit(c.Queue.Count, c.Queue.Bytes))
	d.In, d.Out, d.BytesOut, d.Peak = s.In[1], s.Out[1], s.Bytes[1], s.Peak[1]
	d.Wait, d.Drain = d.WaitBy["10s"], d.DrainBy["10s"]
}

func (v *view) describeTCP(c *conn.Conn) *pushdapi.TCP {
	info, ok := v.TCPInfo(int(c.FD))
	if !ok {
		return nil
	}
	outq, err := unix.IoctlGetInt(int(c.FD), unix.TIOCOUTQ)
	if err != nil {
		outq = 0
	}
	return tcpOf(info, outq)
}

// epitaph is what the ring of closed connections keeps.
func (v *view) epitaph(slot uint32, c *conn.Conn, l output.Ending) stats.ClosedConn {
	h := v.Handle(slot)
	e := stats.ClosedConn{
		Handle: h, User: v.Router.First(h, c.Users), Proto: c.Proto, Reason: c.Why, Detail: l.Detail,
		At: v.Clock.Wall(v.Loop.Now()), Age: time.Duration(v.NowMS-c.Opened) * time.Millisecond,
		Delivered: uint64(c.Delivered), Received: uint64(c.Received), Drops: v.Cols.Drops[slot],
		Queued: c.Queue.Count, QueuedB: c.Queue.Bytes, RTT: v.Cols.RTT[slot], Peer: v.PeerOf(c),
	}
	if l.Messages > 0 {
		e.Queued, e.QueuedB = l.Messages, l.Bytes
	}
	if w := v.Queues.Window(&c.Queue); w != nil {
		s := w.Snapshot(v.NowMS, v.NowMS-c.Opened, c.Queue.Count)
		e.In10, e.Out10, e.Peak100 = float32(s.In[1]), float32(s.Out[1]), float32(s.Peak[2])
	}
	return e
}

// Backlog sums the queues of the loop that hold something; soft is the share of
// a bound above which a connection counts as over soft. From any goroutine: it
// reads the backlog column and looks at the queues that are not empty.
func (v *view) Backlog(soft float64) (b Backlog) {
	now := uint32(v.Clock.Now() / 1e6)
	for slot := uint32(1); slot < v.Cols.Used.Load(); slot++ {
		n := atomic.LoadUint32(&v.Cols.Queued[slot])
		if n == 0 {
			continue
		}
		b.Conns++
		limit := v.queueLimit(n, atomic.LoadUint32(&v.Cols.QBytes[slot]))
		if float64(n) >= soft*limit {
			b.OverSoft++
		}
		if float64(n) >= limit {
			b.OverHard++
		}
		if at, ok := v.Queues.OldestRacy(&v.Conns[slot].Queue); ok {
			b.OldestSeconds = max(b.OldestSeconds, float64(int32(now-at))/1000)
		}
	}
	for _, l := range v.answers.Late() {
		b.Late++
		b.OldestSeconds = max(b.OldestSeconds, float64(now-l.Since)/1000)
	}
	return b
}

func (v *view) queueLimit(queued, bytes uint32) float64 {
	return stats.QueueLimit(float64(v.QueueKnobs.MessagesMax.Get()), float64(v.QueueKnobs.BytesMax.Get()), queued, bytes)
}

// Backlog sums the queues that hold something.
type Backlog struct {
	Conns, OverSoft, OverHard int64
	Late                      int64   // connections whose client reads late, with a queue or without
	OldestSeconds             float64 // age of what has waited longest, here or in the kernels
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
	Transit instrument.Transit // since some earlier glance
}

// Glance looks at a connection; false if it is gone. Call it on the loop.
func (v *view) Glance(h push.Handle) (g Glance, ok bool) {
	c := v.At(h)
	if c == nil {
		return g, false
	}
	g = Glance{Queued: int64(c.Queue.Count), TCP: v.describeTCP(c), Walking: v.delivery.Active(), Thread: unix.Gettid(),
		Drops: v.Cols.Drops[h.Slot()], Why: c.Queue.Why(), Late: float64(c.LateBy(v.NowMS)) / 1000}
	g.Transit = v.meter.TransitOf(h.Slot())
	if at, waits := v.Queues.Oldest(&c.Queue); waits {
		// At least 0: a message that came in this very turn may be newer than
		// the turn's clock.
		g.Oldest = float64(max(0, int32(reactor.MS(v.Loop.Now())-at))) / 1000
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
