// Package heartbeat finds dead, expired and slow connections, and adapts the ping interval to the network.
package heartbeat

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// idleWindowMS is when the windows of a quiet connection hold nothing any
// more: ten times the longest, e^-10.
const idleWindowMS = 1_000_000

// Heartbeat looks at each connection in turn: is the client there, does it
// take what it is sent, has its token ended?
type Heartbeat struct {
	*conn.Records
	out        *output.Writer
	answers    *Answers
	cursor     uint32 // of the sweep
	Sweeps     uint32
	sweepTime  time.Duration // until a connection is looked at again
	timeouts   timeouts      // that sockets have
	reviewTo   uint32        // of sweeps: until then connections are given them anew
	slowCursor uint32        // of the search for messages that wait too long

	lessons [push.ProtoCount][push.NetworkCount]lesson
	saved   float64           // part of a ping
	doubted map[uint32]uint32 // by slot, since when
}

// New returns the heartbeat of a loop.
func New(r *conn.Records, out *output.Writer, pings *Answers) *Heartbeat {
	h := &Heartbeat{Records: r, out: out, answers: pings, doubted: map[uint32]uint32{}}
	h.timeouts = h.timeoutsNow()
	return h
}

// Sweep looks at a share of the connections per tick, so that it comes round
// twice in the shortest heartbeat interval and pings are spread over it. It
// reads a dense column; a timer per connection would cost more memory and
// time than the rest of the heartbeat.
func (h *Heartbeat) Sweep() {
	high := h.Slots.High()
	if high <= 1 {
		return
	}
	round := h.Knobs.Interval[push.ProtoWS].Get()
	for p := push.ProtoSSE; p < push.ProtoCount; p++ {
		round = min(round, h.Knobs.Interval[p].Get())
	}
	ticks := max(1, uint32(round/2/h.Loop.TickEvery()))
	n := high/ticks + 1
	h.sweepTime = time.Duration((high-2)/n+1) * h.Loop.TickEvery()
	for ; n > 0; n-- {
		if h.cursor++; h.cursor >= high {
			h.cursor = 1
			h.Sweeps++
		}
		if c := &h.Conns[h.cursor]; c.State == conn.StateOpen {
			if h.reviewing() {
				h.WatchSilence(c)
			}
			h.beat(h.cursor, c)
		}
	}
}

// beat is one heartbeat's look at a connection.
func (h *Heartbeat) beat(slot uint32, c *conn.Conn) {
	idle := time.Duration(h.NowMS-h.LastSeen[slot])*time.Millisecond - h.Longer(c.Proto, h.Paces[slot].Step())
	switch {
	case c.Is(conn.FlagExpires) && uint32(h.Loop.Now()/1e9) >= c.Expires:
		h.out.End(slot, output.Graceful, push.CloseExpired, "")
		return
	case h.Denied(h.PeerOf(c).Addr()):
		h.out.End(slot, output.Graceful, push.CloseDenied, "")
		return
	case idle >= h.Knobs.Timeout[c.Proto].Get() && (c.Protocol().Duplex || c.Is(conn.FlagBlocked)):
		if c.Is(conn.FlagBlocked) {
			h.out.End(slot, output.Abort, push.CloseHeartbeat, "")
		} else {
			h.out.End(slot, output.Graceful, push.CloseHeartbeat, "")
		}
		return
	case idle+h.sweepTime > h.Knobs.Interval[c.Proto].Get()*time.Duration(1+c.Beats):
		h.ping(slot, c) // at the next look it would be too late
	}
	if h.Queues.Idle(&c.Queue, h.NowMS, idleWindowMS) {
		h.Queues.FreeWindow(&c.Queue)
	}
	if h.Sweeps&1 == 0 && h.Knobs.SampleRTT.Get() {
		h.sampleRTT(slot, c)
	}
}

// ping asks for a sign of life, unless something waits: then the socket's
// progress is the sign.
func (h *Heartbeat) ping(slot uint32, c *conn.Conn) {
	if !h.answers.SendPing(slot, c) {
		return
	}
	if h.Paces[slot] != 0 && c.Beats == 0 {
		h.adapt(slot, c)
	}
	switch {
	case !c.Protocol().Duplex:
		h.LastSeen[slot] = h.NowMS // nothing ever comes back; the kernel watches
	case c.Beats < 255:
		c.Beats++
	}
}

// CloseSlow looks at a share of the connections per tick for messages that
// have waited longer than slow.wait_max. It reads the dense backlog column and
// only the queues that hold something; off it reads nothing.
func (h *Heartbeat) CloseSlow() {
	limit := h.Knobs.SlowWait.Get()
	high := h.Slots.High()
	if limit == 0 || high <= 1 {
		return
	}
	for n := high/uint32(max(1, conn.SlowRound/h.Loop.TickEvery())) + 1; n > 0; n-- {
		if h.slowCursor++; h.slowCursor >= high {
			h.slowCursor = 1
		}
		if h.Cols.Queued[h.slowCursor] > 0 {
			h.judgeWait(h.slowCursor, limit)
		}
	}
}

func (h *Heartbeat) judgeWait(slot uint32, limit time.Duration) {
	c := &h.Conns[slot]
	at, waits := h.Queues.Oldest(&c.Queue)
	waited := time.Duration(h.NowMS-at) * time.Millisecond
	if !waits || waited <= limit || c.State != conn.StateOpen || c.Is(conn.FlagDead) {
		return
	}
	h.out.End(slot, output.Graceful, push.CloseSlow, fmt.Sprintf("its oldest message waited %s; slow.wait_max is %s", waited.Round(100*time.Millisecond), limit))
}

// timeouts are TCP_USER_TIMEOUT of sockets by protocol.
type timeouts [push.ProtoCount]time.Duration

func (h *Heartbeat) timeoutsNow() (now timeouts) {
	for p := push.ProtoWS; p < push.ProtoCount; p++ {
		now[p] = h.Knobs.Timeout[p].Get()
	}
	return now
}

// NoteKnobs begins a review of all connections when a timeout has changed, so
// that it acts live. Two rounds of the sweep: the one under way is past some.
func (h *Heartbeat) NoteKnobs() {
	if now := h.timeoutsNow(); now != h.timeouts {
		h.timeouts, h.reviewTo = now, h.Sweeps+2
	}
}

func (h *Heartbeat) reviewing() bool { return int32(h.reviewTo-h.Sweeps) > 0 }

// WatchSilence lets the kernel end a connection whose peer acknowledges
// nothing: clients of SSE and stream never send, so no heartbeat can be heard.
// A poll ends by itself.
func (h *Heartbeat) WatchSilence(c *conn.Conn) {
	if !c.Protocol().Silent() {
		return
	}
	ms := int(h.Knobs.Timeout[c.Proto].Get() / time.Millisecond)
	_ = unix.SetsockoptInt(int(c.FD), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, ms)
}

func (h *Heartbeat) sampleRTT(slot uint32, c *conn.Conn) {
	if info, ok := h.TCPInfo(int(c.FD)); ok {
		h.Cols.SetRTT(slot, info.Rtt)
	}
}
