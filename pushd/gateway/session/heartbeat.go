package session

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
)

// idleWindowMS is when the windows of a quiet connection hold nothing any
// more: ten times the longest, e^-10.
const idleWindowMS = 1_000_000

// heartbeat looks at each connection in turn: is the client there, does it
// take what it is sent, has its token ended?
type heartbeat struct {
	*records
	out        *output
	answers    *answers
	cursor     uint32 // of the sweep
	sweeps     uint32
	sweepTime  time.Duration // until a connection is looked at again
	timeouts   timeouts      // that sockets have
	reviewTo   uint32        // of sweeps: until then connections are given them anew
	slowCursor uint32        // of the search for messages that wait too long

	lessons [push.ProtoCount][push.NetworkCount]lesson
	saved   float64           // part of a ping
	doubted map[uint32]uint32 // by slot, since when
}

// sweep looks at a share of the connections per tick, so that it comes round
// twice in the shortest heartbeat interval and pings are spread over it. It
// reads a dense column; a timer per connection would cost more memory and
// time than the rest of the heartbeat.
func (h *heartbeat) sweep() {
	high := h.slots.High()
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
			h.sweeps++
		}
		if c := &h.conns[h.cursor]; c.state == StateOpen {
			if h.reviewing() {
				h.watchSilence(c)
			}
			h.beat(h.cursor, c)
		}
	}
}

// beat is one heartbeat's look at a connection.
func (h *heartbeat) beat(slot uint32, c *Conn) {
	idle := time.Duration(h.nowMS-h.lastSeen[slot])*time.Millisecond - h.longer(c.proto, h.paces[slot].step())
	switch {
	case c.is(flagExpires) && uint32(h.Loop.Now()/1e9) >= c.expires:
		h.out.end(slot, graceful, push.CloseExpired, "")
		return
	case h.denied(h.peerOf(c).Addr()):
		h.out.end(slot, graceful, push.CloseDenied, "")
		return
	case idle >= h.Knobs.Timeout[c.proto].Get() && (c.protocol().Duplex || c.is(flagBlocked)):
		if c.is(flagBlocked) {
			h.out.end(slot, abort, push.CloseHeartbeat, "")
		} else {
			h.out.end(slot, graceful, push.CloseHeartbeat, "")
		}
		return
	case idle+h.sweepTime > h.Knobs.Interval[c.proto].Get()*time.Duration(1+c.beats):
		h.ping(slot, c) // at the next look it would be too late
	}
	if h.queues.Idle(&c.queue, h.nowMS, idleWindowMS) {
		h.queues.FreeWindow(&c.queue)
	}
	if h.sweeps&1 == 0 && h.Knobs.SampleRTT.Get() {
		h.sampleRTT(slot, c)
	}
}

// ping asks for a sign of life, unless something waits: then the socket's
// progress is the sign.
func (h *heartbeat) ping(slot uint32, c *Conn) {
	if !h.answers.ask(slot, c) {
		return
	}
	if h.paces[slot] != 0 && c.beats == 0 {
		h.adapt(slot, c)
	}
	switch {
	case !c.protocol().Duplex:
		h.lastSeen[slot] = h.nowMS // nothing ever comes back; the kernel watches
	case c.beats < 255:
		c.beats++
	}
}

// slowRound is how often each queue is looked at for slow.wait_max.
const slowRound = time.Second

// closeSlow looks at a share of the connections per tick for messages that
// have waited longer than slow.wait_max. It reads the dense backlog column and
// only the queues that hold something; off it reads nothing.
func (h *heartbeat) closeSlow() {
	limit := h.Knobs.SlowWait.Get()
	high := h.slots.High()
	if limit == 0 || high <= 1 {
		return
	}
	for n := high/uint32(max(1, slowRound/h.Loop.TickEvery())) + 1; n > 0; n-- {
		if h.slowCursor++; h.slowCursor >= high {
			h.slowCursor = 1
		}
		if h.Cols.Queued[h.slowCursor] > 0 {
			h.judgeWait(h.slowCursor, limit)
		}
	}
}

func (h *heartbeat) judgeWait(slot uint32, limit time.Duration) {
	c := &h.conns[slot]
	at, waits := h.queues.Oldest(&c.queue)
	waited := time.Duration(h.nowMS-at) * time.Millisecond
	if !waits || waited <= limit || c.state != StateOpen || c.is(flagDead) {
		return
	}
	h.out.end(slot, graceful, push.CloseSlow, fmt.Sprintf("its oldest message waited %s; slow.wait_max is %s", waited.Round(100*time.Millisecond), limit))
}

// timeouts are TCP_USER_TIMEOUT of sockets by protocol.
type timeouts [push.ProtoCount]time.Duration

func (h *heartbeat) timeoutsNow() (now timeouts) {
	for p := push.ProtoWS; p < push.ProtoCount; p++ {
		now[p] = h.Knobs.Timeout[p].Get()
	}
	return now
}

// noteKnobs begins a review of all connections when a timeout has changed, so
// that it acts live. Two rounds of the sweep: the one under way is past some.
func (h *heartbeat) noteKnobs() {
	if now := h.timeoutsNow(); now != h.timeouts {
		h.timeouts, h.reviewTo = now, h.sweeps+2
	}
}

func (h *heartbeat) reviewing() bool { return int32(h.reviewTo-h.sweeps) > 0 }

// watchSilence lets the kernel end a connection whose peer acknowledges
// nothing: clients of SSE and stream never send, so no heartbeat can be heard.
// A poll ends by itself.
func (h *heartbeat) watchSilence(c *Conn) {
	if !c.protocol().Silent() {
		return
	}
	ms := int(h.Knobs.Timeout[c.proto].Get() / time.Millisecond)
	_ = unix.SetsockoptInt(int(c.fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, ms)
}

func (h *heartbeat) sampleRTT(slot uint32, c *Conn) {
	if info, ok := h.tcpInfo(int(c.fd)); ok {
		h.Cols.SetRTT(slot, info.Rtt)
	}
}
