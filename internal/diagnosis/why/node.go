package why

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// node judges the node. others is the strongest of the other candidates: what
// waits far longer than the node was ever late waits for them.
func (f *facts) node(others float64) Candidate {
	buffer, held := ramp(f.s.SndbufLimited, 0.3, 0.8), f.heldHere()*(1-0.7*others)
	late := f.late()
	if waited := max(f.w.Queue.OldestSeconds, f.w.Conn.LateSeconds, f.w.Conn.UnackedSeconds); waited > 5*f.w.Loop.Late.P99 || f.brief() {
		late *= 1 - 0.7*others
	}
	late = max(late, f.justLate()*(1-others))                                                   // a little excuses nobody
	if f.age() > 10*(f.w.Loop.Late.P99+f.w.Process.StandstillSeconds+f.w.Conn.NodeStandstill) { // the cause was not in sight
		late = min(late, ScoreWeak)
	}
	c := Candidate{Kind: Node, Score: max(late, buffer, held), Evidence: f.nodeEvidence()}
	switch {
	case f.delayedBy(pushdapi.DelayPaced) > 0:
		c.Score, c.Cause = 1, Paced
	case c.Score == 0:
	case c.Score == buffer:
		c.Cause = Buffer
	case c.Score == late:
		c.Cause, _ = f.lateBecause()
	default:
		c.Cause = Held
	}
	return c
}

// heldHere: messages wait here while the socket is empty and has been idle.
func (f *facts) heldHere() float64 {
	if !f.socket || f.s.Unsent > 0 || f.s.Busy > 0.1 {
		return 0
	}
	return ramp(f.w.Queue.OldestSeconds, 0.1, 0.6)
}

// reasonLeast is the score from which a reason of lateness is named.
const reasonLeast = 0.25

// lateBecause names the strongest reason for a late loop and says how strong it
// is, 0 if there is none.
func (f *facts) lateBecause() (cause string, best float64) {
	cause, best = Late, 0
	for _, r := range []struct {
		cause string
		score float64
	}{{LockWait, f.locks()}, {Collector, f.collector()}, {CPU, f.starved()}, {Handshakes, f.handshakes()}, {Stopped, f.stopped()}, {Broadcast, f.broadcast()}, {Turns, f.turns()}} {
		if r.score > max(best, reasonLeast) {
			cause, best = r.cause, r.score
		}
	}
	return cause, min(best, 1)
}

// locks: loops waited for locks. Without a probe the runtime says only how long
// all goroutines waited, its own locks included, which a busy collector makes
// them do.
func (f *facts) locks() float64 {
	all := 0.9 * ramp(f.w.Process.LockWaitSeconds/f.over, 0.1, 1) * (1 - 0.8*f.gcShare())
	if l := f.e.Locks; l != nil && l.Seconds > 0 {
		return max(ramp(l.Loops/l.Seconds, 0.03, 0.3), all/2)
	}
	return all
}

// collector: much of what the process computed was garbage collection, or it
// stopped for long, which it also does when it has no processor to go on.
func (f *facts) collector() float64 {
	return max(f.gcShare(), ramp(f.pauseMax(), 0.03, 0.15)*(1-f.queued()))
}

// gcShare: a collector that runs all the time is given a quarter of the
// processors, and takes more only from those who allocate. A few cycles that
// lasted long did not run all the time, they had no processor; nor had a
// process that hardly ran, whatever it spent that little on.
func (f *facts) gcShare() float64 {
	p := &f.w.Process
	return ramp(p.GCShare, 0.06, 0.2) * ramp(float64(p.GCCycles)/f.over, 0.3, 1.5) * ramp(p.CPUSeconds/f.over, 0.03, 0.08)
}

func (f *facts) pauseMax() float64 {
	if f.e.GC != nil {
		return max(f.e.GC.PauseMax, f.w.Process.GCPauseMax)
	}
	return f.w.Process.GCPauseMax
}

// starved: threads were ready and had no processor, and not because the
// collector had them all.
func (f *facts) starved() float64 {
	return max(f.queued()*(1-0.8*f.gcShare()), ramp(f.w.Process.ThrottledSeconds/f.over, 0.05, 0.3))
}

// handshakes: the processors that others waited for computed TLS handshakes.
func (f *facts) handshakes() float64 {
	p := &f.w.Process
	return f.starved() * ramp(p.HandshakeSeconds/max(p.CPUSeconds, 0.05), 0.2, 0.5) * 1.05
}

// stopped: the process did not run at all, and not for want of a processor.
func (f *facts) stopped() float64 {
	return ramp(f.w.Process.StandstillSeconds/f.over, 0.02, 0.1) * (1 - f.queued())
}

// queued: threads waited in the run queue, for much longer than they ran.
func (f *facts) queued() float64 {
	p := &f.w.Process
	waited := max(p.RunQueueSeconds, f.schedTotal())
	return ramp(waited/max(waited+p.CPUSeconds, 0.05), 0.3, 0.7) * ramp(waited/f.over, 0.1, 0.5)
}

func (f *facts) schedTotal() float64 {
	if s := f.e.Sched; s != nil && s.Seconds > 0 {
		return s.Total * f.over / s.Seconds
	}
	return 0
}

// turns: the loop's own turns were long, and not because it had to wait in
// them.
func (f *facts) turns() float64 {
	l := &f.w.Loop
	return max(ramp(l.Turn.P99, 0.005, 0.05), ramp(l.TurnSeconds/f.over, 0.5, 0.95)) * (1 - 0.8*max(f.locks(), f.collector(), f.starved()))
}

func (f *facts) broadcast() float64 { return f.turns() * ramp(f.w.Loop.Walking, 0.1, 0.5) * 1.05 }

// nodeEvidence lists what the node did, first how late it was.
func (f *facts) nodeEvidence() []string {
	l, p := &f.w.Loop, &f.w.Process
	out := []string{fmt.Sprintf("loop delay %s on average, p99 %s; iterations p99 %s", units.Seconds(l.LateMean),
		units.Seconds(l.Late.P99), units.Seconds(l.Turn.P99))}
	add := func(ok bool, format string, args ...any) {
		if ok {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	add(l.Walking >= 0.1, "broadcasts or group sends in progress %s of the time", share(l.Walking))
	add(f.s.SndbufLimited >= 0.1, "send buffer full %s of the time", share(f.s.SndbufLimited))
	out = append(out, f.lockEvidence()...)
	add(p.GCCycles > 0, "GC: %s, %s of the node's CPU, %s in assists, longest pause %s", units.Plural(p.GCCycles, "cycle"),
		share(p.GCShare), share(p.GCAssist), units.Seconds(f.pauseMax()))
	add(p.CPUSeconds > 0, "threads ran for %s and waited %s for a CPU%s", units.Seconds(p.CPUSeconds),
		units.Seconds(max(p.RunQueueSeconds, f.schedTotal())), f.schedText())
	add(p.HandshakeSeconds/f.over >= 0.05, "TLS handshakes with clients used %s of CPU time", units.Seconds(p.HandshakeSeconds))
	add(p.StandstillSeconds >= stillLeast, "the process stalled for %s", units.Seconds(p.StandstillSeconds))
	add(p.ThrottledSeconds > 0, "throttled for %s by its CPU limit", units.Seconds(p.ThrottledSeconds))
	return out
}

func (f *facts) schedText() string {
	if s := f.e.Sched; s != nil && s.Waits > 0 {
		return fmt.Sprintf(", p99 %s", units.Seconds(s.P99))
	}
	return ""
}

// locksShown is how many lines that wait for locks are told of, lockLeast the
// share of the time that one must have waited.
const (
	locksShown = 3
	lockLeast  = 0.01
)

func (f *facts) lockEvidence() (out []string) {
	if f.e.Locks == nil {
		if s := f.w.Process.LockWaitSeconds; s/f.over >= lockLeast {
			out = append(out, fmt.Sprintf("goroutines waited %s in total for locks", units.Seconds(s)))
		}
		return out
	}
	for i := range f.e.Locks.Sites {
		s := &f.e.Locks.Sites[i]
		if s.Total < lockLeast*f.over || len(out) == locksShown {
			continue
		}
		who := "loops"
		if !s.OnLoop {
			who = "others"
		}
		out = append(out, fmt.Sprintf("%s waited %s for a lock in %s, %s× p99 %s", who, units.Seconds(s.Total), s.where(),
			units.Count(s.Count), units.Seconds(s.P99)))
	}
	return out
}

// where names the line.
func (l *Lock) where() string {
	if l.Place == "" {
		return l.Func
	}
	return l.Func + " (" + l.Place + ")"
}
