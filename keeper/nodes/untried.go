package nodes

import (
	"slices"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// This file keeps a rollout from reaching many users before a few have tried it. The replicated state chooses the nodes
// by a hash, and must do so in all releases. The leader therefore acts only through the plan, and by waiting or aborting.

// mayHaveUsers is also true of a node that has not reported yet, or whose release reports no users.
func (s Seen) mayHaveUsers() bool { return s.Harms == nil || canary.Users(s.Harms) > 0 }

func usersOn(ids []string, seen map[string]Seen) (users float64) {
	for _, id := range ids {
		users += canary.Users(seen[id].Harms)
	}
	return users
}

// withUsers returns the positions of the nodes that may have users.
func withUsers(ids []string, seen map[string]Seen) (positions []int) {
	for i, id := range ids {
		if seen[id].mayHaveUsers() {
			positions = append(positions, i)
		}
	}
	return positions
}

// Plan returns the steps for a new rollout. It leaves out the first steps if their nodes have no users, and then
// starts with a step that reaches as many nodes with users as the first step was meant to.
func (d *Sessions) Plan(b *keeperapi.RolloutStart) []string {
	return plan(b, d.Seen(), d.cfg.State, d.cfg.Now())
}

func plan(b *keeperapi.RolloutStart, seen map[string]Seen, s *state.State, now keeperapi.Time) []string {
	if b.Intended || b.SoakMS == 0 || len(b.Changes) == 0 || len(b.Steps) >= state.StepsMax {
		return b.Steps
	}
	r := state.Planned(b)
	r.Steps = []string{keeperapi.StepAll}
	order := s.WouldReach(r, 0, now)
	if !canary.CanJudge(usersOn(order, seen)) {
		return b.Steps
	}
	busy, canaries := withUsers(order, seen), 0
	for i, step := range b.Steps {
		size, valid := keeperapi.StepSize(step, len(order))
		if i == 0 {
			canaries = size
		}
		switch {
		case !valid: // the state refuses the plan
			return b.Steps
		case size <= busy[0]:
		case canaries < len(busy) && size > busy[canaries]:
			return slices.Concat([]string{strconv.Itoa(busy[canaries-1] + 1)}, b.Steps[i:])
		default:
			return b.Steps[i:]
		}
	}
	return b.Steps
}

// IsPlanOf reports whether Plan can have made these steps from the requested ones.
func IsPlanOf(steps, requested []string) bool {
	endsWith := func(rest []string) bool {
		return len(rest) > 0 && slices.Equal(rest, requested[max(0, len(requested)-len(rest)):])
	}
	return len(steps) > 0 && (endsWith(steps) || endsWith(steps[1:]))
}

// followUsers adds to a look whether users have yet to try the values. It must follow judge. A new leader assumes that
// nodes with users have had them since the step began.
func (t *trials) followUsers(l *look, seen map[string]Seen, s *state.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &l.rollout
	own := t.byRollout[r.ID]
	var changed []string
	for _, n := range l.reached {
		changed = append(changed, n.id)
	}
	occupied := len(withUsers(changed, seen)) > 0
	switch {
	case !occupied:
		own.usersSince = 0
	case own.usersSince == 0:
		own.usersSince = l.now
	}
	own.tried = own.tried || r.SoakMS == 0 || occupied && l.now >= own.usersSince+keeperapi.Time(r.SoakMS)
	if own.tried || r.Intended {
		return
	}
	var rest []string
	if !r.All {
		rest = s.WouldReach(*r, len(r.Steps)-1, l.now)
	}
	// A new leader does not know the users yet, but it knows that the changed nodes are gone.
	unknown := len(changed) == 0 && slices.ContainsFunc(rest, func(id string) bool { return seen[id].Harms == nil })
	if !unknown && !canary.CanJudge(usersOn(changed, seen)+usersOn(rest, seen)) {
		return
	}
	l.trying = occupied
	if !occupied && r.Step+1 < len(r.Steps) {
		canaries, _ := keeperapi.StepSize(r.Steps[0], r.Of) // the keepers have accepted the step
		l.stranded = len(withUsers(s.WouldReach(*r, r.Step+1, l.now), seen)) > canaries
		own.compared = "not tested: no users"
	}
}
