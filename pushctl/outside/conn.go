//go:build linux

package outside

import (
	"math"
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
)

// conn is one connection across samples. Times are seconds on the tracker's clock.
type conn struct {
	sockets.Socket         // at the latest sample that contained it
	sample         uint32  // number of that sample
	since, seen    float64 // observed from, and until
	*activity              // nil while the connection has been idle
}

// activity is the history of a connection that has had traffic or trouble.
type activity struct {
	at            float64    // of the latest update
	in, out       decay.Rate // bytes written by the server, and acknowledged by the client
	busy          decay.Rate // µs with bytes queued
	sums          sums
	latest, peak  levels
	output, input backlog
}

// sums are amounts that fade with the tracker's horizon.
type sums struct {
	busy, rwndLimited, sndbufLimited, unsent float64 // seconds
	segments, resent, needless, acked        float64
}

// levels are the values at one sample, in seconds unless named otherwise.
type levels struct {
	stalled, silent, unread, unaccepted, stopped, rtt float64
	unsentBytes                                       uint32
}

// backlog measures how long bytes stay in a queue. It follows the newest byte
// until that byte has left, and then starts again.
type backlog struct {
	position uint64  // of the followed byte; 0 while the queue is empty
	age      float64 // for how long the followed byte has been seen
	previous float64 // the final age of the byte that was followed before
}

func (b *backlog) update(dt float64, left uint64, queued uint32) {
	switch {
	case queued == 0:
		*b = backlog{}
	case left >= b.position:
		*b = backlog{position: left + uint64(queued), previous: b.age}
	default:
		b.age += dt
	}
}

// wait is a lower bound for the time that bytes spend in the queue.
func (b *backlog) wait() float64 { return max(b.age, b.previous) }

// idle reports whether a sample has nothing to record.
func (c *conn) idle(s *sockets.Socket) bool {
	return s.Queued|s.Unread == 0 && s.Inode != 0 && !s.Stopped && !s.Expecting && s.Acked == c.Acked &&
		(c.activity == nil || c.latest == levels{})
}

// record adds the interval that ends with the sample s.
func (c *conn) record(s *sockets.Socket, t *tracker) {
	if c.activity == nil {
		c.activity = &activity{}
	}
	old, dt := &c.Socket, t.now-t.before
	acked, busy := grown(s.Acked, old.Acked), grown(s.Busy, old.Busy)
	t.spread(&c.in, grown(written(s), written(old)))
	t.spread(&c.out, acked)
	t.spread(&c.busy, busy)

	// The kernel counts no time for a closed window while it retransmits into it.
	closed := float64(grown(s.RwndLimited, old.RwndLimited)) / 1e6
	if acked == 0 && s.WindowClosed && old.WindowClosed && old.Queued > 0 {
		closed = dt
	}
	unsent := 0.0
	if s.Unsent > 0 {
		unsent = dt
	}
	keep, weight := t.keep(c.at), t.weight
	add := func(sum *float64, n float64) { *sum = *sum*keep + n*weight }
	add(&c.sums.busy, float64(busy)/1e6)
	add(&c.sums.rwndLimited, closed)
	add(&c.sums.sndbufLimited, float64(grown(s.SndbufLimited, old.SndbufLimited))/1e6)
	add(&c.sums.unsent, unsent)
	add(&c.sums.segments, float64(s.Segments-old.Segments))
	add(&c.sums.resent, float64(s.Resent-old.Resent))
	add(&c.sums.needless, float64(s.Needless-old.Needless))
	add(&c.sums.acked, float64(acked))
	c.at = t.now

	c.output.update(dt, s.Acked, s.Queued)
	c.input.update(dt, grown(s.Received, uint64(s.Unread)), s.Unread)
	c.latest = c.levels(s, dt)
	l, p := &c.latest, &c.peak
	*p = levels{l.stalled, max(p.silent, l.silent), max(p.unread, l.unread), max(p.unaccepted, l.unaccepted),
		max(p.stopped, l.stopped), max(p.rtt, l.rtt), max(p.unsentBytes, l.unsentBytes)}
}

// levels extends each condition that held at both ends of the interval.
func (c *conn) levels(s *sockets.Socket, dt float64) levels {
	old, was := &c.Socket, &c.latest
	l := levels{unsentBytes: s.Unsent}
	if s.Queued > 0 || s.Acked != old.Acked {
		l.rtt = float64(s.RTT) / 1e6
	}
	if s.Acked == old.Acked {
		if s.Queued > 0 && old.Queued > 0 {
			l.stalled = was.stalled + dt
			if s.WindowClosed { // the kernel knows about the time before the first sample
				l.stalled = max(l.stalled, min(float64(s.LastSent)/1e3, float64(s.RwndLimited)/1e6))
			}
		}
		if s.Expecting && old.Expecting {
			l.silent = min(was.silent+dt, float64(s.LastAck)/1e3)
		}
	}
	if s.Unread > 0 && old.Unread > 0 {
		l.unread = max(c.input.wait(), float64(s.LastReceived)/1e3)
	}
	if s.Inode == 0 && old.Inode == 0 && old.Cookie != 0 {
		l.unaccepted = was.unaccepted + dt
	}
	if s.Stopped && old.Stopped {
		l.stopped = was.stopped + dt
	}
	return l
}

func written(s *sockets.Socket) uint64 { return s.Acked + uint64(s.Queued) }

// grown is now - before, or 0: the kernel does not read a socket's fields at one instant.
func grown(now, before uint64) uint64 { return now - min(now, before) }

// evidence describes the connection over the tracker's horizon.
func (c *conn) evidence(t *tracker) why.Outside {
	o := why.Outside{OverSeconds: t.span(c.seen - c.since), QueuedBytes: c.Queued}
	o.Socket.RTTMax = float64(c.RTT) / 1e6
	if c.activity == nil || o.OverSeconds == 0 {
		return o
	}
	l := &c.latest
	if t.horizon == forever {
		l = &c.peak
	}
	keep, m := t.keep(c.at), &c.sums
	share := func(seconds float64) float64 { return min(1, seconds*keep/o.OverSeconds) }
	count := func(n float64) uint32 { return uint32(math.Round(n * keep)) }
	o.Socket = pushdapi.WatchedSocket{
		Busy: share(m.busy), RwndLimited: share(m.rwndLimited), SndbufLimited: share(m.sndbufLimited), Unsent: share(m.unsent),
		Segments: count(m.segments), Resent: count(m.resent), Needless: count(m.needless), AckedBytes: uint64(math.Round(m.acked * keep)),
		UnsentMax: l.unsentBytes, RTTMax: max(o.Socket.RTTMax, l.rtt), SilentMax: l.silent,
	}
	o.StalledSeconds, o.UnreadSeconds, o.UnacceptedSeconds, o.StoppedSeconds = l.stalled, l.unread, l.unaccepted, l.stopped
	return o
}

// untroubled reports that every input on which a verdict could rest is zero.
// Most connections are, and skipping their verdict keeps a sample cheap.
func (a *activity) untroubled() bool {
	m, p := &a.sums, &a.peak
	return m.rwndLimited+m.sndbufLimited+m.unsent+m.resent+p.silent+p.unread+p.unaccepted+p.stopped == 0
}

func (c *conn) heldBy(t *tracker) why.Reason {
	if c.activity == nil || c.untroubled() {
		return why.Reason{Kind: why.Healthy}
	}
	o := c.evidence(t)
	kind, cause := o.HeldBy()
	return why.Reason{Kind: kind, Cause: cause}
}

const (
	// stalledLeast is the time in seconds without progress after which rates predict nothing.
	stalledLeast = 1.5
	// segmentBytes converts bytes into the countable events that decay.Drain expects.
	segmentBytes = 1448
)

// wait estimates how long a byte that is written now waits for its
// acknowledgement. Without progress it is the time that has passed already.
func (c *conn) wait(t *tracker) pushdapi.Estimate {
	if c.Queued == 0 || c.activity == nil {
		return pushdapi.Estimate{State: decay.None.String()}
	}
	seconds := max(c.output.wait(), c.latest.stalled, float64(c.RTT)/1e6)
	if c.Unsent > 0 && c.latest.stalled < stalledLeast {
		// Only time with a queue shows how fast the client can read.
		out, busy := c.out.Read(t.clock(t.now))[1], c.busy.Read(t.clock(t.now))[1]/1e6
		if out < 1 {
			return pushdapi.Estimate{State: decay.Unsure.String(), Low: seconds}
		}
		seconds = max(seconds, float64(c.Queued)*busy/out)
	}
	return pushdapi.Estimate{State: decay.Known.String(), Seconds: seconds}
}

// drain estimates when the socket's queue will be empty. Growth is in bytes per second.
func (c *conn) drain(t *tracker) pushdapi.Estimate {
	if c.activity == nil || c.Queued == 0 || c.Unsent == 0 && c.latest.stalled < stalledLeast {
		return pushdapi.Estimate{State: decay.None.String()}
	}
	age := t.now - c.since
	in, out := t.rates(&c.in, age).S10, t.rates(&c.out, age).S10
	if c.latest.stalled >= stalledLeast {
		return pushdapi.Estimate{State: decay.Growing.String(), Growth: max(0, in-out)}
	}
	e := decay.Drain(float64(c.Queued)/segmentBytes, in/segmentBytes, out/segmentBytes, 10*math.Tanh(age/20), 0)
	return pushdapi.Estimate{State: e.State.String(), Seconds: e.Seconds, Low: e.Low, High: e.High, Growth: e.Growth * segmentBytes}
}

// row is one connection in the output of top and why.
type row struct {
	Peer        string            `json:"peer"`
	Local       string            `json:"local"`
	QueuedBytes uint32            `json:"queued_bytes"`
	UnreadBytes uint32            `json:"unread_bytes"`
	In          pushdapi.Windows  `json:"in_bytes"`  // written by the server, per second
	Out         pushdapi.Windows  `json:"out_bytes"` // acknowledged by the client, per second
	Wait        pushdapi.Estimate `json:"wait"`
	Drain       pushdapi.Estimate `json:"drain"`
	RTTSeconds  float64           `json:"rtt_seconds"`
	HeldBy      why.Reason        `json:"held_by"`
}

func (c *conn) row(t *tracker) row {
	r := row{Peer: unmap(c.Peer).String(), Local: unmap(c.Local).String(), QueuedBytes: c.Queued, UnreadBytes: c.Unread,
		Wait: c.wait(t), Drain: c.drain(t), RTTSeconds: float64(c.RTT) / 1e6, HeldBy: c.heldBy(t)}
	if c.activity != nil {
		r.In, r.Out = t.rates(&c.in, t.now-c.since), t.rates(&c.out, t.now-c.since)
	}
	return r
}

func unmap(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }
