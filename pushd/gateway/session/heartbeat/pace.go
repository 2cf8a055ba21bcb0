package heartbeat

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// lesson is what a loop knows of one transport in one network.
type lesson struct {
	lived, died [conn.PaceSteps]uint16 // silences of late, by step
	offer       int                    // the step of new connections
	deadly      int                    // from this step on too many die; 0 none
	since       uint32                 // ms clock when that was found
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
		return conn.PaceSteps - 1
	}
	return l.deadly - 1
}

// Offer gives a new connection the heartbeat that has proved good for its like.
func (h *Heartbeat) Offer(slot uint32, c *conn.Conn, n push.Network) {
	h.SetPace(slot, conn.PaceOf(n, h.lessons[c.Proto][n].offer))
}

// adapt is called with a ping that ends a whole silence. That the connection is there shows
// that it has survived the one before.
func (h *Heartbeat) adapt(slot uint32, c *conn.Conn) {
	p := h.Paces[slot]
	l, step, least := &h.lessons[c.Proto][p.Network()], p.Step(), h.Knobs.Interval[c.Proto].Get()
	if !c.Protocol().Duplex && h.Unacknowledged(c, least) { // the one before has not arrived
		return
	}
	h.saved += float64(h.Longer(c.Proto, step)) / float64(least)
	whole, rest := math.Modf(h.saved)
	h.Totals.PingsSaved, h.saved = h.Totals.PingsSaved+uint64(whole), rest
	if p&conn.PaceTried != 0 {
		l.note(step, true, h.NowMS)
		if h.Longer(c.Proto, step+1) > h.Longer(c.Proto, step) {
			step++
		}
	}
	if step = min(step, l.most(h.NowMS)); step == p.Step() {
		h.Paces[slot] |= conn.PaceTried
		return
	}
	h.Paces[slot] = conn.PaceOf(p.Network(), step)
	h.out.Event(slot, c, protocol.Ping{Heartbeat: h.Interval(slot, c)})
}

// Ended learns from a connection that was found dead, or was cut, as by a proxy, in a
// silence that only its step has allowed.
func (h *Heartbeat) Ended(slot uint32, c *conn.Conn) {
	p, silent := h.Paces[slot], h.NowMS-h.LastSeen[slot]
	if c.Why == push.CloseHeartbeat {
		if info, ok := h.TCPInfo(int(c.FD)); ok && !c.Protocol().Duplex {
			silent = max(silent, info.Last_ack_recv)
		}
		h.Totals.DeadMS += uint64(silent)
	}
	if p.Step() > 0 && (c.Why == push.CloseHeartbeat && p&conn.PaceTried != 0 ||
		c.Why == push.CloseGone && int64(silent) > (h.Knobs.Interval[c.Proto].Get()+h.Longer(c.Proto, p.Step()-1)).Milliseconds()) {
		h.lessons[c.Proto][p.Network()].note(p.Step(), false, h.NowMS)
	}
	h.SetPace(slot, 0)
	delete(h.doubted, slot)
}

// Probe pings a connection, which Judge closes if it stays silent.
func (h *Heartbeat) Probe(of push.Handle) {
	c, slot := h.At(of), of.Slot()
	if _, already := h.doubted[slot]; already || c == nil || c.State != conn.StateOpen || c.Protocol().Polled {
		return
	}
	h.doubted[slot] = reactor.MS(h.Loop.Now())
	h.answers.SendPing(slot, c)
	h.Due(slot, conn.DueDoubt, h.Knobs.ProbeTimeout.Get())
}

// Judge ends a doubt.
func (h *Heartbeat) Judge(slot uint32, c *conn.Conn) {
	since, ok := h.doubted[slot]
	delete(h.doubted, slot)
	mute := c.Protocol().Duplex && c.Asked != 0 && int32(h.LastSeen[slot]-since) <= 0
	if ok && c.State == conn.StateOpen && (mute || h.Unacknowledged(c, h.Knobs.ProbeTimeout.Get()/2)) {
		h.out.End(slot, output.Abort, push.CloseHeartbeat, "no response to the liveness probe sent when its user opened another connection")
	}
}
