package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// broken is what a node said of its guard.
type broken struct {
	node string
	keeperapi.Broke
}

// brokeMax bounds what waits to be looked at. Nodes have gone back by
// themselves already; the first report ends the value for all.
const brokeMax = 256

// guardBroke takes a node's report. It does not block.
func (d *Sessions) guardBroke(node string, b *keeperapi.Broke) {
	select {
	case d.broke <- broken{node, *b}:
	default:
		d.cfg.Log.Warn("dropped a node's report of a failed guard because the report queue is full; the node has already reverted the change", "node", node, "knobs", b.Knobs)
	}
}

// Look bounds: nothing is looked at more often or more seldom.
const (
	lookLeast = 20 * time.Millisecond
	lookMost  = 250 * time.Millisecond // applied and refused make no event
)

// steer does what a leader does by itself until ctx ends: it ends what has
// expired, takes rollouts from step to step, and takes back what broke a guard.
// At first nothing is ended: nodes that were connected to the leader before must
// be able to come back.
func (d *Sessions) steer(ctx context.Context) {
	began := time.Now()
	for {
		_, more := d.cfg.Hub.Any()
		wait := d.rollouts(ctx)
		if left := d.cfg.Timing.Lease/2 - time.Since(began); left > 0 {
			wait = min(wait, left)
		} else {
			wait = min(wait, d.expire(ctx))
		}
		select {
		case <-ctx.Done():
			return
		case b := <-d.broke:
			d.takeBack(ctx, b)
		case <-more:
			pause(ctx, lookLeast)
		case <-time.After(max(wait, lookLeast)):
		}
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// expire ends what is over and returns how long until the next is.
func (d *Sessions) expire(ctx context.Context) time.Duration {
	next := d.cfg.State.NextDeadline()
	if next == 0 {
		return time.Minute
	}
	if left := next - d.cfg.Now(); left > 0 {
		return min(time.Duration(left)*time.Millisecond, time.Minute)
	}
	d.propose(ctx, state.Command{Op: state.OpExpire})
	return lookMost
}

// propose commits a command of the keeper's own; what could not be done is
// seen again at the next look.
func (d *Sessions) propose(ctx context.Context, c state.Command) (done bool) {
	r, err := d.cfg.Propose(ctx, c)
	if err == nil && r.Error != nil {
		err = r.Error
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		d.cfg.Log.Debug("an automatic keeper command failed", "op", c.Op, "err", err)
	}
	return err == nil
}

// rollouts moves what is to be moved, and returns how long until the next look.
func (d *Sessions) rollouts(ctx context.Context) time.Duration {
	wait := time.Minute
	var seen map[string]Seen
	all := d.cfg.State.Rollouts()
	d.trials.prune(all)
	for _, r := range all {
		if r.Phase != keeperapi.PhaseRunning {
			continue
		}
		if seen == nil {
			seen = d.Seen()
		}
		l := d.look(r, seen)
		d.trials.judge(&l, all, d.cfg.State.Nodes(), seen)
		d.trials.followSettings(&l, seen, d.cfg.State)
		d.trials.followUsers(&l, seen, d.cfg.State)
		d.act(ctx, &r, decide(l))
		wait = min(wait, lookMost)
		if due := l.wake() - l.now; due > 0 {
			wait = min(wait, time.Duration(due)*time.Millisecond)
		}
	}
	return wait
}

func (d *Sessions) act(ctx context.Context, r *keeperapi.Rollout, v verdict) {
	c, needed := commandFor(r, v)
	switch {
	case !needed || !d.propose(ctx, c):
	case c.Op == state.OpRolloutAdvance:
		d.cfg.Log.Info("rollout", "rollout", r.ID, "step", v.step, "of", len(r.Steps))
		if d.cfg.RolloutMoved != nil {
			d.cfg.RolloutMoved(ctx, r.ID)
		}
	default:
		d.cfg.Log.Warn("rollout ended", "rollout", r.ID, "node", v.broke, "why", v.why)
	}
}

// commandFor returns the command that carries out a verdict.
func commandFor(r *keeperapi.Rollout, v verdict) (c state.Command, needed bool) {
	c = state.Command{Who: "keeper", Body: keeperapi.RolloutMove{Rollout: r.ID, Step: v.step, Force: v.step >= 0 && r.StepIsEmpty(), Node: v.broke, Figures: v.why}}
	switch {
	case v.broke != "":
		c.Op = state.OpRolloutBreak
	case v.why != "":
		c.Op, c.Why, c.Body = state.OpRolloutAbort, v.why, keeperapi.RolloutMove{Rollout: r.ID}
	case v.step >= 0:
		c.Op = state.OpRolloutAdvance
	}
	return c, c.Op != ""
}

// look gathers what is to be known of a rollout.
func (d *Sessions) look(r keeperapi.Rollout, seen map[string]Seen) look {
	l := look{now: d.cfg.Now(), rollout: r}
	step := d.stepRevision(&r)
	for _, n := range d.cfg.State.Nodes() {
		if !reaches(&r, &n) {
			continue
		}
		s, connected := seen[n.ID]
		one := reached{id: n.ID, dead: n.Dead, connected: connected, applied: s.Applied >= step}
		if s.Nacked >= r.Revision && s.Nacked > s.Applied {
			one.nacked = s.Reason
		}
		l.reached = append(l.reached, one)
	}
	return l
}

// stepRevision is the revision at which the current step was taken: who has
// applied that holds the rollout's values.
func (d *Sessions) stepRevision(r *keeperapi.Rollout) uint64 {
	step := r.Revision
	for knob := range r.Values {
		changes, _, _ := d.cfg.State.History(knob)
		for _, c := range slices.Backward(changes) {
			if c.Kind == keeperapi.KindRolloutStep && c.Scope == keeperapi.CanaryScope(r.ID) {
				return max(step, c.Revision)
			}
		}
	}
	return step
}

// takeBack ends for all what broke a guard on one node: the rollout, or the
// values of that revision if nobody has changed them since.
func (d *Sessions) takeBack(ctx context.Context, b broken) {
	if b.Rollout != "" {
		r, ok := d.cfg.State.Rollout(b.Rollout)
		switch {
		case !ok:
			return
		case r.Phase == keeperapi.PhaseRunning:
			d.act(ctx, &r, verdict{-1, b.node, b.Figures})
			return
		case b.Revision != r.Revision: // the report is about another revision than the rollout's
			return
		}
		b.Revision = d.cfg.State.DoneRevision(r.ID) // the guard failed during the rollout, but the report is late
	}
	if !d.stands(b) {
		return
	}
	revision := b.Revision
	done := d.propose(ctx, state.Command{Op: state.OpRollback, Who: "guard on " + b.node, Why: clip("guard broke: " + b.Figures),
		Body: keeperapi.Rollback{To: revision - 1, Knobs: b.Knobs, IfRev: &revision}})
	if done {
		d.cfg.Log.Warn("values rolled back", "revision", revision, "node", b.node, "knobs", strings.Join(b.Knobs, ", "), "why", b.Figures)
	}
}

// stands tells whether the values of the report are still in force.
func (d *Sessions) stands(b broken) bool {
	if b.Revision == 0 || len(b.Knobs) == 0 {
		return false
	}
	for _, knob := range b.Knobs {
		if _, last, _ := d.cfg.State.History(knob); last != b.Revision {
			return false
		}
	}
	return true
}

func clip(s string) string { return s[:min(len(s), 1000)] }

// LateMax is how long after its soak time a rollout waits for nodes that have
// not applied it, in milliseconds. Then it is taken back: a change that a node
// does not even apply must not go further.
const LateMax = 30_000

// harmLastsMS is how long a harm must show before it ends a rollout. By then all nodes have reported the same seconds,
// so a harm that they share no longer looks like that of the first node to report it.
const harmLastsMS = keeperapi.Time(canary.HarmLasts / time.Millisecond)

// look is one running rollout as it is seen.
type look struct {
	now     keeperapi.Time
	rollout keeperapi.Rollout
	reached []reached // by name

	users    canary.Verdict
	harmedAt keeperapi.Time // since when users has had a harm

	// switchedAt is when a changed node was last seen without the rollout's start settings in force; 0 for never.
	switchedAt keeperapi.Time

	// These are set only while the scope has users, and none of them has tried the values for a whole soak time.
	trying   bool // the changed nodes have users now
	stranded bool // they have none, and the next step would reach more nodes with users than a first step may
}

// reached is one node that holds the rollout's values, or should.
type reached struct {
	id        string
	dead      bool   // its lease ran out
	connected bool   // has a session
	applied   bool   // holds the rollout's revision
	nacked    string // its reason, if it refused it
	switching bool   // it has the rollout's start settings, but does not serve with them yet
}

// verdict is what to do with a rollout.
type verdict struct {
	step  int    // ≥ 0: take this step; -1: nothing
	broke string // node that ends it
	why   string // without a node, the rollout is aborted
}

// decide is the whole rule. A node that refuses the values, dies with them or
// does not apply them ends the rollout, and so does harm to users. Otherwise the next step comes when the
// current one has soaked and all it reached have applied it. A step without new nodes does not soak.
// Until users have tried the values, the rollout reaches no more nodes with users than its first step may.
func decide(l look) verdict {
	r := &l.rollout
	soaked := l.now >= max(r.SoakedAt(), l.switchedAt+keeperapi.Time(r.SoakMS)) || r.StepIsEmpty()
	waiting := ""
	for _, n := range l.reached {
		switch {
		case n.nacked != "":
			return verdict{-1, n.id, "rejected the change: " + n.nacked}
		case n.dead && !r.All:
			return verdict{-1, n.id, "went down after the change"}
		case n.switching && l.now >= r.StepAt+switchMaxMS:
			return verdict{-1, n.id, fmt.Sprintf("has not switched to the settings within %d s", switchMaxMS/1000)}
		case n.switching:
			soaked = false
		case !n.applied && (n.connected || !r.All) && waiting == "":
			waiting = n.id
		}
	}
	switch {
	case !r.Intended && l.users.Harm != "" && l.now >= l.harmedAt+harmLastsMS:
		return verdict{-1, l.users.Node, clip(l.users.Harm + "; if that is intended, add --intended")}
	case !r.Intended && l.users.Harm != "":
		return verdict{step: -1}
	case !r.Intended && l.users.Obscured && l.now < r.SoakedAt()+aftermathMS:
		return verdict{step: -1}
	case l.stranded && len(l.reached) == 0:
		return verdict{step: -1, why: keeperapi.WhyUntried + ", because the changed nodes have left; start the rollout again"}
	case l.stranded && soaked:
		return verdict{step: -1, why: keeperapi.WhyUntried + ", because only the other nodes have users; start the rollout again"}
	case !soaked, l.trying:
		return verdict{step: -1}
	case waiting != "" && l.now >= r.SoakedAt()+LateMax:
		return verdict{-1, waiting, fmt.Sprintf("has not applied the change %d s after the soak time ended", LateMax/1000)}
	case waiting != "":
		return verdict{step: -1}
	}
	return verdict{step: r.Step + 1}
}

// wake returns when the rollout should be looked at again without news.
func (l look) wake() keeperapi.Time {
	if at := l.rollout.SoakedAt(); at > l.now {
		return at
	}
	return l.rollout.SoakedAt() + LateMax
}
