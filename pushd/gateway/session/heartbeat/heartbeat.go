// Package heartbeat finds dead, expired and slow connections, and adapts the ping interval to the network.
package heartbeat

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// idleWindowMS is when the windows of a quiet connection hold nothing any
// more: ten times the longest, e^-10.
const idleWindowMS = 1_000_000

// Heartbeat looks at each connection in turn: is the client there, does it
// take what it is sent, has its token ended?
type Heartbeat struct {
	conns    *conn.Records
	node     *conn.Core
	networks *conn.Networks
	loop     *reactor.Loop
	queues   *queue.Set
	out      *output.Writer
	states   []state // by slot
	lateReaders
	sockets lateSockets
	loss    lossSample

	cursor     uint32 // the sweep's next slot, minus 1
	sweeps     uint32
	sweptAt    uint32        // the time in ms up to which ticks have been counted
	sweepTime  time.Duration // until a connection is looked at again
	timeouts   timeouts      // that sockets have
	reviewTo   uint32        // of sweeps: until then connections are given them anew
	slowCursor uint32        // of the search for messages that wait too long

	lessons [push.ProtoCount][push.NetworkCount]lesson
	saved   float64           // part of a ping
	probed  map[uint32]uint32 // by slot, since when
}

// New returns the heartbeat of a loop.
func New(r *conn.Records, networks *conn.Networks, out *output.Writer) *Heartbeat {
	h := &Heartbeat{conns: r, node: r.Node(), networks: networks, loop: r.Loop, queues: r.Queues, out: out, states: conn.NewColumn[state](r), probed: map[uint32]uint32{}}
	h.timeouts = h.timeoutsNow()
	h.sockets.watched = map[push.Handle]bool{}
	return h
}

// Tick checks a share of the connections.
func (h *Heartbeat) Tick() {
	h.noteKnobs()
	h.sweep()
	h.closeSlow()
	h.checkSockets()
	h.searchSockets()
	h.readLoss()
	h.pingBusy()
	h.publishLate()
}

// A connection is pinged if the next sweep would be too late. A sweep that takes more than half an interval therefore
// doubles the pings, just when the loop is short of time. So sweeps keep a margin, and make up for missed ticks.
const (
	sweepPercent = 48 // of the interval
	ticksDueMax  = 3
)

// ticksDue counts the current tick, and those that the loop has missed.
func (h *Heartbeat) ticksDue() uint32 {
	tick := uint32(h.loop.TickEvery().Milliseconds())
	due := (h.conns.NowMS - h.sweptAt) / tick
	h.sweptAt += due * tick
	if due == 0 {
		h.sweptAt = h.conns.NowMS
	}
	return min(max(1, due), ticksDueMax)
}

// sweep looks at a share of the connections per tick, so that it comes round
// twice in the shortest heartbeat interval and pings are spread over it. It
// reads a dense column; a timer per connection would cost more memory and
// time than the rest of the heartbeat.
func (h *Heartbeat) sweep() {
	high := h.conns.High()
	if high <= 1 {
		return
	}
	round := h.node.Knobs.Interval[push.ProtoWS].Get()
	for p := push.ProtoSSE; p < push.ProtoCount; p++ {
		round = min(round, h.node.Knobs.Interval[p].Get())
	}
	ticks := max(1, uint32(round*sweepPercent/100/h.loop.TickEvery()))
	n := high/ticks + 1
	h.sweepTime = time.Duration((high-2)/n+1) * h.loop.TickEvery()
	for n = min(n*h.ticksDue(), max(n, high-1)); n > 0; n-- {
		slot := h.cursor + 1
		if c := h.conns.Conn(slot); c.State() == conn.StateOpen {
			if h.reviewing() {
				h.WatchSilence(c)
			}
			h.beat(slot, c)
		}
		if h.cursor = nextInSweep(h.cursor, high-1); h.cursor == 0 {
			h.sweeps++
		}
	}
}

// sweepStride is the distance between the slots that a sweep visits in a row. Neighbouring slots connected at about the same
// time, so their pings are due in the same sweep. Visiting them in order would send those pings in one burst.
const sweepStride = 256

// nextInSweep returns the index after i among n, or 0 at the end of a sweep.
func nextInSweep(i, n uint32) uint32 {
	if i+sweepStride < n {
		return i + sweepStride
	}
	return min(i%sweepStride+1, n) % min(sweepStride, n)
}

// beat is one heartbeat's look at a connection.
func (h *Heartbeat) beat(slot uint32, c *conn.Conn) {
	if h.sweeps&1 == 0 && h.node.Knobs.SampleRTT.Get() {
		h.sampleRTT(slot, c) // before a ping is in flight
	}
	h.countUnanswered(slot)
	idle := time.Duration(h.conns.NowMS-h.states[slot].lastSeen)*time.Millisecond - h.longer(c.Proto(), h.states[slot].pace.step())
	switch {
	case uint32(h.loop.Now()/1e9) >= c.Expiry():
		h.out.End(slot, output.Graceful, push.CloseExpired, "")
		return
	case h.networks.Denied(h.conns.PeerOf(c).Addr()):
		h.out.End(slot, output.Graceful, push.CloseDenied, "")
		return
	// A node that was stalled has sent no ping, so the client's silence proves nothing.
	case idle >= h.node.Knobs.Timeout[c.Proto()].Get() && (h.states[slot].unanswered > 0 || c.Is(conn.FlagBlocked)):
		if c.Is(conn.FlagBlocked) {
			h.out.End(slot, output.Abort, push.CloseHeartbeat, "")
		} else {
			h.out.End(slot, output.Graceful, push.CloseHeartbeat, "")
		}
		return
	case idle+h.sweepTime > h.node.Knobs.Interval[c.Proto()].Get()*time.Duration(1+h.states[slot].unanswered):
		h.ping(slot, c) // at the next look it would be too late
	}
	h.measureDelay(slot, c)
	if h.queues.Idle(&c.Queue, h.conns.NowMS, idleWindowMS) {
		h.queues.FreeWindow(&c.Queue)
	}
}

// ping asks for a sign of life, unless something waits: then the socket's
// progress is the sign.
func (h *Heartbeat) ping(slot uint32, c *conn.Conn) {
	if !h.sendPing(slot, c) {
		return
	}
	c.Set(conn.FlagPinged)
	if h.states[slot].pace != 0 && h.states[slot].unanswered == 0 {
		h.adapt(slot, c)
	}
	switch {
	case !c.Protocol().Duplex:
		h.states[slot].lastSeen = h.conns.NowMS // nothing ever comes back; the kernel watches
	case h.states[slot].unanswered < 255:
		h.states[slot].unanswered++
	}
}

// closeSlow looks at a share of the connections per tick for messages that
// have waited longer than slow.wait_max. It reads the dense backlog column and
// only the queues that hold something; off it reads nothing.
func (h *Heartbeat) closeSlow() {
	limit := h.node.Knobs.SlowWait.Get()
	high := h.conns.High()
	if limit == 0 || high <= 1 {
		return
	}
	for n := high/uint32(max(1, conn.SlowRound/h.loop.TickEvery())) + 1; n > 0; n-- {
		h.slowCursor++
		if h.slowCursor >= high {
			h.slowCursor = 1
		}
		if h.conns.Cols.Queued[h.slowCursor] > 0 {
			h.judgeWait(h.slowCursor, limit)
		}
	}
}

func (h *Heartbeat) judgeWait(slot uint32, limit time.Duration) {
	c := h.conns.Conn(slot)
	at, waits := h.queues.Oldest(&c.Queue)
	waited := time.Duration(h.conns.NowMS-at) * time.Millisecond
	if !waits || waited <= limit || !c.Receiving() {
		return
	}
	h.out.End(slot, output.Graceful, push.CloseSlow, fmt.Sprintf("its oldest message waited %s; slow.wait_max is %s", waited.Round(100*time.Millisecond), limit))
}

// timeouts are TCP_USER_TIMEOUT of sockets by protocol.
type timeouts [push.ProtoCount]time.Duration

func (h *Heartbeat) timeoutsNow() (now timeouts) {
	for p := push.ProtoWS; p < push.ProtoCount; p++ {
		now[p] = h.node.Knobs.Timeout[p].Get()
	}
	return now
}

// noteKnobs begins a review of all connections when a timeout has changed, so
// that it acts live. Two rounds of the sweep: the one under way is past some.
func (h *Heartbeat) noteKnobs() {
	if now := h.timeoutsNow(); now != h.timeouts {
		h.timeouts, h.reviewTo = now, h.sweeps+2
	}
}

func (h *Heartbeat) reviewing() bool { return int32(h.reviewTo-h.sweeps) > 0 }

// WatchSilence lets the kernel end a connection whose peer acknowledges
// nothing: clients of SSE and stream never send, so no heartbeat can be heard.
// A poll ends by itself.
func (h *Heartbeat) WatchSilence(c *conn.Conn) {
	if !c.Protocol().Silent() {
		return
	}
	ms := int(h.node.Knobs.Timeout[c.Proto()].Get() / time.Millisecond)
	_ = unix.SetsockoptInt(c.FD(), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, ms)
}

func (h *Heartbeat) sampleRTT(slot uint32, c *conn.Conn) {
	if info, ok := h.conns.TCPInfo(c.FD()); ok {
		h.conns.Cols.SetRTT(slot, info.Rtt)
		h.watchSocket(slot, c, info)
	}
}
