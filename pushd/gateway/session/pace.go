package session

import (
	"math"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
)

// Routers on the way forget a connection that is quiet for too long, and say nothing; how
// long that is differs by network. So the heartbeat of a client that names its network grows
// step by step while it survives, and each loop learns from which step on clients die.

// pace is the heartbeat of one connection: its network (2 bits), whether it was asked after
// a silence of its present length (1), and its step (5). Zero is one that does not change.
// Upgrades carry it as it is.
type pace uint8

const (
	paceSteps      = 32
	paceTried pace = paceSteps
)

func paceOf(n push.Network, step int) pace { return pace(n)<<6 | pace(step) }
func (p pace) network() push.Network       { return push.Network(p >> 6) }
func (p pace) step() int                   { return int(p % paceSteps) }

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

// longer is what a step adds to interval and timeout of a transport: half an interval each.
func (r *records) longer(p push.Proto, step int) time.Duration {
	least := r.Knobs.Interval[p].Get()
	return max(0, min(least*time.Duration(step)/2, r.Knobs.IntervalMax.Get()-least))
}

// interval is the longest silence that a client was promised.
func (r *records) interval(slot uint32, c *Conn) time.Duration {
	return r.Knobs.Interval[c.proto].Get() + r.longer(c.proto, r.paces[slot].step())
}

// setPace leaves the column's memory untouched while nobody has one.
func (r *records) setPace(slot uint32, p pace) {
	if r.paces[slot] != p {
		r.paces[slot] = p
	}
}

// offer gives a new connection the heartbeat that has proved good for its like.
func (h *heartbeat) offer(slot uint32, c *Conn, n push.Network) {
	h.setPace(slot, paceOf(n, h.lessons[c.proto][n].offer))
}

// adapt is called with a ping that ends a whole silence. That the connection is there shows
// that it has survived the one before.
func (h *heartbeat) adapt(slot uint32, c *Conn) {
	p := h.paces[slot]
	l, step, least := &h.lessons[c.proto][p.network()], p.step(), h.Knobs.Interval[c.proto].Get()
	if !c.protocol().Duplex && h.unacknowledged(c, least) { // the one before has not arrived
		return
	}
	h.saved += float64(h.longer(c.proto, step)) / float64(least)
	whole, rest := math.Modf(h.saved)
	h.totals.PingsSaved, h.saved = h.totals.PingsSaved+uint64(whole), rest
	if p&paceTried != 0 {
		l.note(step, true, h.nowMS)
		if h.longer(c.proto, step+1) > h.longer(c.proto, step) {
			step++
		}
	}
	if step = min(step, l.most(h.nowMS)); step == p.step() {
		h.paces[slot] |= paceTried
		return
	}
	h.paces[slot] = paceOf(p.network(), step)
	h.out.event(slot, c, protocol.Ping{Heartbeat: h.interval(slot, c)})
}

// unacknowledged tells that something is under way to a host that was not heard for so long.
func (r *records) unacknowledged(c *Conn, since time.Duration) bool {
	info, ok := r.tcpInfo(int(c.fd))
	return ok && info.Unacked > 0 && int64(info.Last_ack_recv) >= since.Milliseconds()
}

// ended learns from a connection that was found dead, or was cut, as by a proxy, in a
// silence that only its step has allowed.
func (h *heartbeat) ended(slot uint32, c *Conn) {
	p, silent := h.paces[slot], h.nowMS-h.lastSeen[slot]
	if c.why == push.CloseHeartbeat {
		if info, ok := h.tcpInfo(int(c.fd)); ok && !c.protocol().Duplex {
			silent = max(silent, info.Last_ack_recv)
		}
		h.totals.DeadMS += uint64(silent)
	}
	if p.step() > 0 && (c.why == push.CloseHeartbeat && p&paceTried != 0 ||
		c.why == push.CloseGone && int64(silent) > (h.Knobs.Interval[c.proto].Get()+h.longer(c.proto, p.step()-1)).Milliseconds()) {
		h.lessons[c.proto][p.network()].note(p.step(), false, h.nowMS)
	}
	h.setPace(slot, 0)
	delete(h.doubted, slot)
}

// Doubt gives a connection heartbeat.probe_timeout to show that it is alive: its user was
// refused another one, perhaps from the network that he has changed to. Call it on the loop.
func (t *Table) Doubt(of push.Handle) {
	h, slot := &t.heartbeat, of.Slot()
	c := h.at(of)
	if _, already := h.doubted[slot]; already || c == nil || c.state != StateOpen || c.protocol().Polled {
		return
	}
	h.doubted[slot] = reactor.MS(h.Loop.Now())
	h.answers.ask(slot, c)
	h.due(slot, dueDoubt, h.Knobs.ProbeTimeout.Get())
}

// judge ends a doubt.
func (h *heartbeat) judge(slot uint32, c *Conn) {
	since, ok := h.doubted[slot]
	delete(h.doubted, slot)
	mute := c.protocol().Duplex && c.asked != 0 && int32(h.lastSeen[slot]-since) <= 0
	if ok && c.state == StateOpen && (mute || h.unacknowledged(c, h.Knobs.ProbeTimeout.Get()/2)) {
		h.out.end(slot, abort, push.CloseHeartbeat, "no sign of life when its user wanted another connection")
	}
}
