package why

import (
	"fmt"
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// facts is evidence as rates and shares.
type facts struct {
	e      *Evidence
	w      pushdapi.Watched
	s      pushdapi.WatchedSocket
	socket bool    // s is known
	over   float64 // seconds, above 0
	lost   uint32  // segments that did not arrive

	in, now, usual, out float64 // messages per second: over the time, the most of late, before, taken
	old                 bool    // usual is known, be it 0
	drops, expired      uint64  // messages lost to the connection, and those of them whose ttl had ended
}

const (
	// overLeast is the shortest time in seconds that rates are made of.
	overLeast = 0.1
	// usualAge is the least age in seconds, when watching began, of a
	// connection whose usual rate is known.
	usualAge = 8
	// stillLeast is the shortest standstill of the node, in seconds, that is
	// worth a word.
	stillLeast = 0.05
	// blameShift is how much of the blame a burst takes from those who could
	// not bear it.
	blameShift = 0.6
)

func read(e *Evidence) *facts {
	f := &facts{e: e}
	if e.Seen != nil {
		f.w = *e.Seen
	}
	if f.w.Socket != nil {
		f.s, f.socket = *f.w.Socket, true
	}
	if c := &f.w.Conn; f.socket && c.TCP != nil && c.TCP.UnackedSegments > 0 && f.s.RwndLimited == 0 { // the silence may be older than the watch
		f.s.SilentMax = max(f.s.SilentMax, min(c.TCP.LastAckAgo, c.UnackedSeconds))
	}
	// What arrived twice was not lost: a client that reads in bursts
	// acknowledges late, and then TCP sends once more to find out.
	f.lost = f.s.Resent - min(f.s.Needless, f.s.Resent)
	f.over = max(f.w.OverSeconds, overLeast)
	f.in, f.out = float64(f.w.Offered)/f.over, float64(f.w.Delivered)/f.over
	r := &f.w.Conn.Rates.In
	f.usual, f.now = f.w.UsualIn, max(f.in, r.S1, r.S10)
	f.old = f.w.Conn.AgeSeconds-f.over >= usualAge
	by := f.w.DroppedBy
	f.drops, f.expired = f.w.Dropped-min(by["coalesced"], f.w.Dropped), by["ttl"] // replaced is not lost
	return f
}

// held is how much is held back, 0 to 1, by whomever: messages wait or are
// lost, segments are lost, or the client or the loop comes late.
func (f *facts) held() float64 {
	if f.drops > 0 {
		return 1
	}
	return max(f.isLate(), f.waits(), f.late(), f.justLate(), f.arrivesLate(), f.cutOff(), f.inStore(), f.unacked(), f.loss(), f.silent(), f.behind(), min(f.closed(), ramp(f.s.Unsent, 0, 0.3)))
}

// waits: messages are in the queue for long.
func (f *facts) waits() float64 { return ramp(f.w.Queue.OldestSeconds, 0.05, 0.5) }

// unacked: written data waits in the kernel or the network.
func (f *facts) unacked() float64 { return ramp(f.w.Conn.UnackedSeconds, 0.5, 1.5) }

// late: the loop took long to take up work, all the time or now and then.
func (f *facts) late() float64 {
	l := &f.w.Loop
	return max(ramp(l.LateMean, 0.005, 0.03), ramp(l.Late.P99, 0.03, 0.2))
}

// justLate: the loop took most work up a little late, and it is known why. A
// node that is well does so within a millisecond, and on a busy machine too.
func (f *facts) justLate() float64 {
	_, reason := f.lateBecause()
	return ramp(f.w.Loop.Late.P50, 0.001, 0.006) * reason
}

// closed: the client's receive window was full.
func (f *facts) closed() float64 {
	c := ramp(f.s.RwndLimited, 0.2, 0.6)
	if f.s.ProbesMax > 0 && f.s.AckedBytes == 0 {
		c = max(c, 0.9*ramp(f.s.Unsent, 0.3, 0.8)*(1-f.silent()))
	}
	return c
}

// behind: the client owes an answer to a ping for longer than network and node
// can be blamed for. The buffers of two kernels may hide a minute of messages
// before its window closes.
func (f *facts) behind() float64 {
	if f.out == 0 && f.w.Conn.Rates.Out.S10 < 0.1 {
		return 0 // late with nothing
	}
	late := f.w.Conn.LateSeconds - 3*f.s.RTTMax - 2*f.w.Loop.Late.P99
	return ramp(late, 0.5, 2) * (1 - max(f.silent(), f.full(), 0.7*f.loss()))
}

// loss: segments were lost.
func (f *facts) loss() float64 { return max(lossScore(f.lost, f.s.Segments), f.recentLoss()) }

// recentLoss looks further back, because a connection with little traffic may lose nothing while it is watched.
func (f *facts) recentLoss() float64 {
	if tcp := f.w.Conn.TCP; tcp != nil && f.socket && f.s.Segments < 100 && (f.s.AckedBytes > 0 || f.silent() == 0) {
		return lossScore(tcp.RecentLost, tcp.RecentSegments)
	}
	return 0
}

// lossScore needs fewer losses if they are a large share.
func lossScore(lost, segments uint32) float64 {
	if segments == 0 {
		return 0
	}
	n, share := float64(lost), float64(lost)/float64(segments)
	return max(ramp(share, 0.005, 0.04)*ramp(n, 1, 6), 0.5*ramp(share, 0.02, 0.06)*ramp(n, 1, 2))
}

// silent: data is on its way and nothing comes back.
func (f *facts) silent() float64 { return ramp(f.s.SilentMax, 0.8, 3) }

// full: data waits in the kernel or the network although neither window nor buffer is full.
func (f *facts) full() float64 {
	inFlight := f.unacked() * (1 - max(f.loss(), f.silent()))
	return ramp(f.s.Busy-f.s.RwndLimited-f.s.SndbufLimited, 0.5, 0.9) * max(ramp(f.s.Unsent, 0.3, 0.8), inFlight)
}

// burst: more is published to it than usual.
func (f *facts) burst() float64 {
	if !f.old {
		return 0
	}
	return ramp(f.now/max(f.usual, 0.5), 1.5, 3) * ramp(f.now, 1, 5)
}

// bears is how much of the blame stays with those who could not bear a burst.
// The client takes what it is usually sent, so that only what goes beyond is
// too much; where nothing was sent before, a fair part of what is sent now.
func (f *facts) bears() float64 { return 1 - blameShift*f.burst()*f.takes() }

func (f *facts) takes() float64 {
	if f.usual < 1 {
		return ramp(f.out/max(f.in, 1), 0.05, 0.3)
	}
	return ramp(f.out/f.usual, 0.3, 0.8)
}

func (f *facts) client() Candidate {
	c := Candidate{Kind: Client, Score: max(f.closed(), f.behind()) * f.bears(), Cause: Slow, Evidence: f.unasked()}
	if !f.socket {
		return c
	}
	// Who reads slowly takes something every few seconds only.
	if f.s.AckedBytes == 0 && (f.over >= 2 || f.w.Conn.Rates.Out.S10 < 0.1) {
		c.Cause = Stalled
	}
	c.Evidence = []string{fmt.Sprintf("receive window full %s of %s%s", share(f.s.RwndLimited), f.time(), f.owes(ago)),
		fmt.Sprintf("received %s, %s", nothing(units.ByteRate(float64(f.s.AckedBytes)/f.over)), f.waiting())}
	return c
}

const ago = ", reading data written %s ago"

// owes says how late the client reads, "" if it is not late.
func (f *facts) owes(format string) string {
	if f.w.Conn.LateSeconds < 1 {
		return ""
	}
	return fmt.Sprintf(format, units.Seconds(math.Round(f.w.Conn.LateSeconds)))
}

// networkScore is the candidate Network without its evidence.
func (f *facts) networkScore() Candidate {
	loss, silent, full := f.loss(), f.silent(), f.full()
	// A client whose buffer is full loses segments too; one that is flooded
	// leaves them waiting.
	c := Candidate{Kind: Network, Score: max(loss, silent, full*f.bears()) * (1 - 0.7*f.closed())}
	switch max(loss, silent, full) {
	case 0:
	case loss:
		c.Cause = Loss
	case silent:
		c.Cause = Silent
	default:
		c.Cause = Full
	}
	return c
}

func (f *facts) network() Candidate {
	c := f.networkScore()
	if !f.socket {
		c.Evidence = f.unasked()
		return c
	}
	text := fmt.Sprintf("lost %s of %s, round trip up to %s", units.Count(f.lost), units.Plural(f.s.Segments, "segment"), units.Seconds(f.s.RTTMax))
	if n := f.s.Resent - f.lost; n > 0 {
		text += fmt.Sprintf("; %s retransmitted needlessly", units.Count(n))
	}
	c.Evidence = []string{text}
	if f.s.SilentMax >= 0.5 {
		c.Evidence = append(c.Evidence, fmt.Sprintf("no acknowledgement for %s while data was in flight", units.Seconds(f.s.SilentMax)))
	}
	if f.s.UnsentMax > 0 && f.s.Busy > 0 {
		c.Evidence = append(c.Evidence, fmt.Sprintf("sending %s of the time, up to %s unsent", share(f.s.Busy), units.Bytes(f.s.UnsentMax)))
	}
	return c
}

// brief: most that was lost had less time than a busy node may need.
func (f *facts) brief() bool { return 2*f.expired > f.drops && f.w.Loop.Late.P99 < 1 }

// publisher judges the publisher. others is the strongest of those for whom
// messages waited until their ttl had ended.
func (f *facts) publisher(others float64) Candidate {
	hurts := max(f.waits(), ramp(float64(f.w.Queue.Max), 1, 20), f.closed())
	if f.drops > 0 {
		hurts = 1
	}
	c := Candidate{Kind: Publisher, Score: f.burst() * f.takes() * hurts}
	if f.burst() > 0 {
		c.Cause = Burst
	}
	if f.brief() {
		c.Score, c.Cause = max(c.Score, 1-others), TTL
	}
	before := nothing(units.Rate(f.usual)) + " before"
	if !f.old {
		before = "too new to have a usual rate"
	}
	c.Evidence = []string{fmt.Sprintf("in %s, %s; out %s", nothing(units.Rate(f.in)), before, nothing(units.Rate(f.out)))}
	return c
}

// unasked stands where the socket would say more.
func (f *facts) unasked() []string { return []string{"the socket's statistics are unavailable"} }

// waiting tells of the queue.
func (f *facts) waiting() string {
	q := &f.w.Queue
	text := "nothing was queued"
	if q.Max > 0 {
		text = fmt.Sprintf("%s → %s queued, oldest %s", units.Count(q.First), units.Count(q.Last), units.Seconds(q.OldestSeconds))
	}
	if f.w.Conn.UnackedBytes > 0 && q.Max == 0 {
		text = f.unackedText()
	}
	if f.w.Dropped > 0 {
		text += ", dropped " + f.dropped()
	}
	return text
}

func (f *facts) unackedText() string {
	return fmt.Sprintf("%s unacknowledged for %s", units.Bytes(f.w.Conn.UnackedBytes), units.Seconds(math.Round(f.w.Conn.UnackedSeconds)))
}

func (f *facts) time() string { return units.Seconds(math.Round(f.over*10) / 10) }

func share(v float64) string { return units.Percent(100 * v) }

func nothing(text string) string {
	if text == units.Dash {
		return "nothing"
	}
	return text
}
