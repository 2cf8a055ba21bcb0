//go:build linux

package outside

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushctl/outside/sockets"
)

// Horizons of a tracker, in seconds.
const (
	live    = 5.0  // verdicts follow the last few seconds
	forever = 1e12 // verdicts cover everything since the first sample
)

// tracker turns samples of sockets into rates and evidence. It does no I/O and
// reads no clock. For each sample, call begin, add for each socket, and end.
type tracker struct {
	horizon float64 // time constant with which evidence fades
	conns   map[uint64]*conn
	recent  []*conn // of the latest sample: the connections whose evidence has not faded
	closed  []*conn // with the horizon forever: connections that were held back and then closed

	sample      uint32
	now, before float64 // seconds since the first sample
	weight      float64 // of the latest interval in a fading sum
	current     current
	totals      totals
	in, out     decay.Rate
	counted     totals // as far as in and out have counted
}

// current sums the latest sample.
type current struct {
	connections, queued, unaccepted int
	queuedBytes, unreadBytes        uint64
}

// totals count since the first sample.
type totals struct {
	opened, closed, written, acked, segments, resent, needless uint64
}

func newTracker(horizon float64) *tracker {
	return &tracker{horizon: horizon, conns: map[uint64]*conn{}}
}

// begin starts a sample, now seconds after the first.
func (t *tracker) begin(now float64) {
	t.sample++
	t.before, t.now, t.weight = t.now, now, 1
	if dt := now - t.before; dt > 0 {
		t.weight = t.span(dt) / dt
	}
	clear(t.recent)
	t.recent, t.current = t.recent[:0], current{}
}

func (t *tracker) add(s *sockets.Socket) {
	c := t.conns[s.Cookie]
	switch {
	case c == nil:
		c = &conn{since: t.before}
		t.conns[s.Cookie] = c
		if t.sample == 1 {
			c.Socket = *s // its past is not part of any interval
		} else {
			t.totals.opened++
		}
	case c.sample == t.sample:
		return // a dump may repeat a socket while the kernel's table changes
	}
	if !c.idle(s) {
		t.totals.written += grown(written(s), written(&c.Socket))
		t.totals.acked += grown(s.Acked, c.Acked)
		t.totals.segments += uint64(s.Segments - c.Segments)
		t.totals.resent += uint64(s.Resent - c.Resent)
		t.totals.needless += uint64(s.Needless - c.Needless)
		c.record(s, t)
	}
	c.Socket, c.sample, c.seen = *s, t.sample, t.now
	if c.activity != nil && t.now-c.at < 4*t.horizon {
		t.recent = append(t.recent, c)
	}
	t.current.connections++
	t.current.queuedBytes += uint64(s.Queued)
	t.current.unreadBytes += uint64(s.Unread)
	if s.Queued > 0 {
		t.current.queued++
	}
	if s.Inode == 0 {
		t.current.unaccepted++
	}
}

// end forgets connections that two samples in a row lacked. A single dump may
// skip a socket, which would then look new with all its past traffic.
func (t *tracker) end() {
	t.spread(&t.in, t.totals.written-t.counted.written)
	t.spread(&t.out, t.totals.acked-t.counted.acked)
	t.counted = t.totals
	if len(t.conns) == t.current.connections {
		return
	}
	for cookie, c := range t.conns {
		if t.sample-c.sample < 2 {
			continue
		}
		delete(t.conns, cookie)
		t.totals.closed++
		if t.horizon == forever && c.heldBy(t).Kind != why.Healthy {
			t.closed = append(t.closed, c)
		}
	}
}

// span is the weight, in seconds, that a fading sum gives to the last d seconds.
func (t *tracker) span(d float64) float64 { return -t.horizon * math.Expm1(-d/t.horizon) }

// keep is the part of a fading sum that is left since an earlier time.
func (t *tracker) keep(since float64) float64 {
	if since == t.now {
		return 1
	}
	return math.Exp((since - t.now) / t.horizon)
}

// clock is the wrapping clock of package decay, on which 0 means "never".
func (t *tracker) clock(seconds float64) uint32 { return uint32(uint64(seconds*1000) + 1) }

// spread counts n over the latest interval.
func (t *tracker) spread(r *decay.Rate, n uint64) {
	r.Add(t.clock(t.before), 0)
	r.Spread(t.clock(t.now), n)
}

// rates reads a rate that has been observed for age seconds. A window that is
// longer than age reports the average so far.
func (t *tracker) rates(r *decay.Rate, age float64) pushdapi.Windows {
	if age <= 0 {
		return pushdapi.Windows{}
	}
	s := r.Read(t.clock(t.now))
	return pushdapi.Windows{S1: s[0] / -math.Expm1(-age), S10: s[1] / -math.Expm1(-age/10), S100: s[2] / -math.Expm1(-age/100)}
}
