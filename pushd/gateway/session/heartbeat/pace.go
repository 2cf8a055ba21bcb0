package heartbeat

import (
	"math"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// Routers silently forget a connection that is idle for too long, and that time differs between networks. So the
// interval of a client that names its network grows step by step, and each loop learns at which step clients die.

// pace is the adaptive interval of one connection: its network (2 bits), whether it was pinged after a silence of
// the current length (1 bit), and its step (5 bits). Zero is a fixed interval. It is part of the handover format.
type pace uint8

const (
	paceSteps      = 32
	paceTried pace = paceSteps
)

func paceOf(n push.Network, step int) pace { return pace(n)<<6 | pace(step) }

func (p pace) network() push.Network { return push.Network(p >> 6) }

func (p pace) step() int { return int(p % paceSteps) }

// longer returns the time that steps add to the interval and timeout of a transport: half an interval each.
func (h *Heartbeat) longer(p push.Proto, steps int) time.Duration {
	least := h.node.Knobs.Interval[p].Get()
	return max(0, min(least*time.Duration(steps)/2, h.node.Knobs.IntervalMax.Get()-least))
}

// Interval returns the longest silence that a client was promised.
func (h *Heartbeat) Interval(slot uint32, c *conn.Conn) time.Duration {
	return h.node.Knobs.Interval[c.Proto()].Get() + h.longer(c.Proto(), h.states[slot].pace.step())
}

// unacknowledged reports whether data is in flight to a host that has been silent for the given time.
func (h *Heartbeat) unacknowledged(c *conn.Conn, silence time.Duration) bool {
	info, ok := h.conns.TCPInfo(c.FD())
	return ok && info.Unacked > 0 && int64(info.Last_ack_recv) >= silence.Milliseconds()
}

// lesson is what a loop knows of one transport in one network.
type lesson struct {
	lived, died [paceSteps]uint16 // silences of late, by step
	offer       int               // the step of new connections
	deadly      int               // from this step on too many die; 0 none
	since       uint32            // ms clock when that was found
}

const (
	lessonProof  = 20        // silences after which a step is offered
	lessonDeaths = 3         // so many, and one in five, make a step deadly
	lessonMemory = 64        // silences, after which the older ones count half
	lessonMS     = 3_600_000 // after which a deadly step is tried again
)

// note takes how a silence has ended.
func (l *lesson) note(step int, lived bool, now uint32) {
	if lived {
		l.lived[step]++
	} else {
		l.died[step]++
	}
	switch good, bad := l.lived[step], l.died[step]; {
	case step == 0 || step > l.most(now):
		l.lived[step], l.died[step] = 0, 0
	case bad >= lessonDeaths && bad*4 >= good:
		*l = lesson{offer: min(l.offer, step-1), deadly: step, since: now}
	case good+bad >= lessonMemory:
		l.lived[step], l.died[step] = good/2, bad/2
	case good >= lessonProof:
		l.offer = max(l.offer, step)
	}
}

// most is the highest step that may be tried.
func (l *lesson) most(now uint32) int {
	if l.deadly == 0 || now-l.since >= lessonMS {
		l.deadly = 0
		return paceSteps - 1
	}
	return l.deadly - 1
}

// Offer gives a new connection the heartbeat that has proved good for its like.
func (h *Heartbeat) Offer(slot uint32, c *conn.Conn, n push.Network) {
	h.states[slot].pace = paceOf(n, h.lessons[c.Proto()][n].offer)
}

// adapt is called with a ping that ends a whole silence. That the connection is there shows
// that it has survived the one before.
func (h *Heartbeat) adapt(slot uint32, c *conn.Conn) {
	p := h.states[slot].pace
	l, step, least := &h.lessons[c.Proto()][p.network()], p.step(), h.node.Knobs.Interval[c.Proto()].Get()
	if !c.Protocol().Duplex && h.unacknowledged(c, least) { // the one before has not arrived
		return
	}
	h.saved += float64(h.longer(c.Proto(), step)) / float64(least)
	whole, rest := math.Modf(h.saved)
	h.conns.Totals.PingsSaved, h.saved = h.conns.Totals.PingsSaved+uint64(whole), rest
	if p&paceTried != 0 {
		l.note(step, true, h.conns.NowMS)
		if h.longer(c.Proto(), step+1) > h.longer(c.Proto(), step) {
			step++
		}
	}
	step = min(step, l.most(h.conns.NowMS))
	if step == p.step() {
		h.states[slot].pace |= paceTried
		return
	}
	h.states[slot].pace = paceOf(p.network(), step)
	h.out.Event(slot, c, protocol.Ping{Heartbeat: h.Interval(slot, c)})
}

// Ended learns from a connection that was found dead, or was cut, as by a proxy, in a
// silence that only its step has allowed.
func (h *Heartbeat) Ended(slot uint32, c *conn.Conn) {
	p, silent := h.states[slot].pace, h.conns.NowMS-h.states[slot].lastSeen
	if c.Why == push.CloseHeartbeat {
		if info, ok := h.conns.TCPInfo(c.FD()); ok && !c.Protocol().Duplex {
			silent = max(silent, info.Last_ack_recv)
		}
		h.conns.Totals.DeadMS += uint64(silent)
	}
	if p.step() > 0 && (c.Why == push.CloseHeartbeat && p&paceTried != 0 ||
		c.Why == push.CloseGone && int64(silent) > (h.node.Knobs.Interval[c.Proto()].Get()+h.longer(c.Proto(), p.step()-1)).Milliseconds()) {
		h.lessons[c.Proto()][p.network()].note(p.step(), false, h.conns.NowMS)
	}
	delete(h.probed, slot)
}

// Probe pings a connection, which EndProbe closes if it stays silent.
func (h *Heartbeat) Probe(of push.Handle) {
	c, slot := h.conns.At(of), of.Slot()
	if _, already := h.probed[slot]; already || c == nil || c.State() != conn.StateOpen || c.Protocol().Polled {
		return
	}
	h.probed[slot] = reactor.MS(h.loop.Now())
	h.sendPing(slot, c)
	h.conns.Due(slot, conn.DueProbe, h.node.Knobs.ProbeTimeout.Get())
}

// EndProbe closes a connection that has been silent since Probe.
func (h *Heartbeat) EndProbe(slot uint32, c *conn.Conn) {
	since, ok := h.probed[slot]
	delete(h.probed, slot)
	mute := c.Protocol().Duplex && h.states[slot].pingedAt != 0 && int32(h.states[slot].lastSeen-since) <= 0
	if ok && c.State() == conn.StateOpen && (mute || h.unacknowledged(c, h.node.Knobs.ProbeTimeout.Get()/2)) {
		h.out.End(slot, output.Abort, push.CloseHeartbeat, "no response to the liveness probe sent when its user opened another connection")
	}
}
