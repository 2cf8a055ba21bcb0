package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// rolloutsRunningMax bounds rollouts at one time.
const rolloutsRunningMax = 32

// StepsMax bounds the steps of a plan.
const StepsMax = 20

// rollout is a plan on its way. The values lie in the canary layer for the
// nodes reached, and nowhere else until it is done: ending it can only take
// back what it gave.
type rollout struct {
	keeperapi.Rollout
	in map[string]bool // derived: Nodes
	// given is what the nodes reached hold, by knob; each keeps the revision
	// of the start.
	given   map[string]*keeperapi.Value
	changes map[place]keeperapi.Assign // derived: Changes
}

// read derives what is not in the snapshot.
func (r *rollout) read() {
	r.in = make(map[string]bool, len(r.Nodes))
	for _, id := range r.Nodes {
		r.in[id] = true
	}
	r.changes = make(map[place]keeperapi.Assign, len(r.Changes))
	for _, a := range r.Changes {
		r.changes[place{a.Scope, a.Knob}] = a
	}
	r.given = make(map[string]*keeperapi.Value, len(r.Values))
	for knob, v := range r.Values {
		r.given[knob] = r.value(v, r.Revision, r.Started)
	}
}

func (r *rollout) value(v string, revision uint64, at keeperapi.Time) *keeperapi.Value {
	return &keeperapi.Value{Value: v, Revision: revision, Who: r.Who, At: at, Why: r.Why, From: r.From,
		Guard: r.Guard, Rollout: r.ID, Deadline: r.Deadline}
}

// valueFor returns what the node holds by the rollout, or nil. Once all are
// reached, that is what the node would hold with the rollout done.
func (r *rollout) valueFor(s *State, n *keeperapi.Node, knob string) *keeperapi.Value {
	v := r.given[knob]
	if v != nil && r.Changes != nil {
		if !r.in[n.ID] && !r.All {
			return nil
		}
		return r.outcome(s, n, knob)
	}
	if v == nil || r.in[n.ID] || r.All && r.Scope.Covers(n.ID, n.Labels) && !s.shielded(n, r.Scope, knob) {
		return v
	}
	return nil
}

// drop forgets a node that left.
func (r *rollout) drop(id string) {
	if r.in[id] {
		delete(r.in, id)
		r.Nodes = slices.DeleteFunc(slices.Clone(r.Nodes), func(have string) bool { return have == id })
	}
}

// rolloutOf returns the running rollout of a knob; there is at most one.
func (s *State) rolloutOf(knob string) *rollout {
	for _, r := range s.running {
		if _, ok := r.Values[knob]; ok {
			return r
		}
	}
	return nil
}

// rolloutsOf returns the running rollouts of the knobs, each once, in the
// order of their start.
func (s *State) rolloutsOf(changes []keeperapi.Assign) []*rollout {
	var out []*rollout
	for _, r := range s.running {
		if slices.ContainsFunc(changes, func(a keeperapi.Assign) bool { _, ok := r.Values[a.Knob]; return ok }) {
			out = append(out, r)
		}
	}
	return out
}

func (r *rollout) describe() string {
	if r.Changes != nil {
		return "(" + describe(&keeperapi.Txn{Changes: r.Changes, Tokens: r.Tokens}) + ")"
	}
	var words []string
	for _, knob := range slices.Sorted(maps.Keys(r.Values)) {
		if len(words) == 5 {
			words = append(words, fmt.Sprintf("and %d more", len(r.Values)-5))
			break
		}
		words = append(words, knob+"="+shortened(r.Values[knob]))
	}
	return strings.Join(words, ", ")
}

// Rollout returns one rollout, running or remembered.
func (s *State) Rollout(id string) (r keeperapi.Rollout, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p := s.rollouts[id]; p != nil {
		return p.Rollout, true
	}
	return r, false
}

// Rollouts returns all in the order of their start. Their maps and slices must
// not be changed.
func (s *State) Rollouts() []keeperapi.Rollout {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var out []keeperapi.Rollout
	for _, r := range s.started {
		out = append(out, r.Rollout)
	}
	return out
}

// judgeStart begins a rollout with its first step.
func (s *State) judgeStart(c *command, b *keeperapi.RolloutStart) (commit, *keeperapi.Error) {
	if no := s.judgeFrame(c, b.ForMS, b.Guard, false); no != nil {
		return nil, no
	}
	if no := s.judgeChanges(c, b.Changes, b.IfRev, false); no != nil {
		return nil, no
	}
	if no := cmp.Or(judgePlan(c, b), s.judgeTokens(c, b.Tokens)); no != nil {
		return nil, no
	}
	if len(s.running) >= rolloutsRunningMax {
		return nil, refuse(keeperapi.CodeTooMany, "the limit of %d running rollouts is reached: wait for one to finish, or abort one", len(s.running))
	}
	if s.count+len(b.Changes) > s.limits.Values {
		return nil, refuse(keeperapi.CodeTooMany, "the limit of %d values is reached: unset some, or raise values_max", s.count)
	}
	for _, a := range b.Changes {
		if no := s.judgeDepth(a); no != nil {
			return nil, no
		}
	}
	r := &rollout{Rollout: Planned(b)}
	r.ID, r.Revision = s.nextRolloutID(), s.revision+1
	r.Started, r.Who, r.Why, r.From = c.At, c.Who, c.Why, c.From
	if b.ForMS > 0 {
		r.Deadline = c.At + keeperapi.Time(b.ForMS)
	}
	r.read()
	next := s.choose(r, 0, c.At)
	if next.of == 0 {
		return nil, refuse(keeperapi.CodeUnknownNode,
			"no live node of %s would use these values: see pushctl nodes, and pushctl knob explain for values in narrower scopes", r.Scope)
	}
	return func(t *turn) keeperapi.Result {
		t.what = fmt.Sprintf("start rollout %s of %s on %s: %s", r.ID, r.describe(), r.Scope, strings.Join(r.Steps, ", "))
		s.rollouts[r.ID] = r
		s.started, s.running = append(s.started, r), append(s.running, r)
		return s.step(t, r, 0, next)
	}, nil
}

// Planned returns the rollout that a request with at least one change would start, without its ID and origin.
func Planned(b *keeperapi.RolloutStart) keeperapi.Rollout {
	r := keeperapi.Rollout{Phase: keeperapi.PhaseRunning, Scope: b.Changes[0].Scope, Values: map[string]string{},
		Steps: b.Steps, SoakMS: b.SoakMS, Guard: b.Guard, Intended: b.Intended}
	for _, a := range slices.Backward(b.Changes) {
		r.Values[a.Knob] = a.Value
	}
	if b.Compound() {
		r.Scope, r.Changes, r.Tokens = keeperapi.Fleet, b.Changes, b.Tokens
	}
	return r
}

func judgePlan(c *command, b *keeperapi.RolloutStart) *keeperapi.Error {
	if b.Compound() && (b.ForMS > 0 || c.V < versionCompound) {
		return refuse(keeperapi.CodeScope, "a temporary rollout can only set knobs in one scope: omit the duration, or make the other changes separately")
	}
	if b.SoakMS < 0 || b.SoakMS > forMax {
		return refuse(keeperapi.CodeMalformed, "invalid soak time of %d ms: it must not be negative", b.SoakMS)
	}
	if len(b.Steps) == 0 || len(b.Steps) > StepsMax || b.Steps[len(b.Steps)-1] != keeperapi.StepAll {
		return refuse(keeperapi.CodeMalformed, "a plan must have 1 to %d steps and its last step must be all, for example 1,5%%,25%%,all", StepsMax)
	}
	for _, step := range b.Steps {
		if _, ok := keeperapi.StepSize(step, 1); !ok {
			return refuse(keeperapi.CodeMalformed, "%q is not a valid step: write a count, a percentage such as 5%% or 0.5%%, or all", shortened(step))
		}
	}
	return nil
}

// judgeAdvance takes the next step, or makes the values those of the scope
// after the last.
func (s *State) judgeAdvance(c *command, b *keeperapi.RolloutMove) (commit, *keeperapi.Error) {
	r, no := s.judgeMove(b)
	if no != nil {
		return nil, no
	}
	if b.Step != r.Step+1 {
		return nil, refuse(keeperapi.CodeRollout, "rollout %s is at step %d, so the next is %d, not %d: check its state and retry", r.ID, r.Step, r.Step+1, b.Step)
	}
	if c.At < r.SoakedAt() && !b.Force {
		return nil, refuse(keeperapi.CodeSoaking, "rollout %s has %d ms of soak time left: wait, or force the next step", r.ID, r.SoakedAt()-c.At)
	}
	for _, knob := range slices.Sorted(maps.Keys(r.Values)) {
		if f := s.frozen(knob); f != nil {
			return nil, refuseKnob(keeperapi.CodeFrozen, knob, "%s is frozen by %s: %s; contact them, or abort the rollout", knob, cmp.Or(f.Who, "somebody"), f.Why)
		}
	}
	return func(t *turn) keeperapi.Result {
		t.what = fmt.Sprintf("advance rollout %s to step %d", r.ID, b.Step)
		if b.Step == len(r.Steps) {
			return s.finish(t, r)
		}
		return s.step(t, r, b.Step, s.choose(r, b.Step, t.At))
	}, nil
}

// judgeMove finds the running rollout of a command.
func (s *State) judgeMove(b *keeperapi.RolloutMove) (*rollout, *keeperapi.Error) {
	r := s.rollouts[b.Rollout]
	if r == nil {
		return nil, refuse(keeperapi.CodeRollout, "there is no rollout %q: see pushctl knob rollout list", shortened(b.Rollout))
	}
	if r.Phase != keeperapi.PhaseRunning {
		return nil, refuse(keeperapi.CodeRollout, "rollout %s has already ended (%s): start a new rollout, or roll back", r.ID, r.Phase)
	}
	if no := short("node", b.Node, 128); no != nil {
		return nil, no
	}
	return r, short("figures", b.Figures, 1024)
}

// judgeEnd ends a rollout before it is done.
func judgeEnd(phase keeperapi.Phase) func(*State, *command, *keeperapi.RolloutMove) (commit, *keeperapi.Error) {
	return func(s *State, c *command, b *keeperapi.RolloutMove) (commit, *keeperapi.Error) {
		r, no := s.judgeMove(b)
		why := c.Why
		if phase == keeperapi.PhaseBroke {
			why = strings.TrimSpace("guard broke on " + b.Node + ": " + b.Figures)
		}
		return func(t *turn) keeperapi.Result {
			t.what = fmt.Sprintf("end rollout %s: %s", r.ID, phase)
			return s.endRollout(t, r, phase, t.Who, why)
		}, no
	}
}

// step reaches further nodes.
func (s *State) step(t *turn, r *rollout, step int, next choice) keeperapi.Result {
	told, all := next.nodes, r.All || next.all
	r.Nodes = append(slices.Clone(r.Nodes), told...)
	r.Step, r.Of, r.All, r.StepAt = step, next.of, next.all, t.At
	if r.All {
		told = nil
		for _, id := range r.Nodes {
			if n := s.nodes[id]; n != nil && !r.Scope.Covers(id, n.Labels) { // it has other labels now, and loses the values
				told = append(told, id)
			}
		}
		r.Nodes = nil
	}
	r.read()
	s.tellRollout(t, r, keeperapi.KindRolloutStep, told, all)
	return r.result(next.nodes)
}

// finish makes the values those of the scope.
func (s *State) finish(t *turn, r *rollout) keeperapi.Result {
	s.stop(t, r, keeperapi.PhaseDone, t.Who, "")
	changes := r.Assignments()
	for _, a := range changes {
		p := place{a.Scope, a.Knob}
		v := r.value(a.Value, t.revision, t.At)
		if s.documents[v.Value] != nil { // months later, the guard would bring back an expired certificate or a revoked key
			v.Guard = ""
		}
		s.change(t, keeperapi.KindRolloutDone, p, assigned(s.at(p), a, *v))
	}
	if len(r.Tokens) > 0 {
		t.what += ", " + describeTokens(r.Tokens)
		s.changeTokens(t, r.Who, r.Tokens)
	}
	return keeperapi.Result{Rollout: r.ID, Changed: len(changes)}
}

var endKinds = map[keeperapi.Phase]keeperapi.Kind{
	keeperapi.PhaseAborted: keeperapi.KindRolloutAbort,
	keeperapi.PhaseBroke:   keeperapi.KindRolloutBroke,
	keeperapi.PhaseExpired: keeperapi.KindRolloutExpire,
}

// endRollout takes back what the rollout gave.
func (s *State) endRollout(t *turn, r *rollout, phase keeperapi.Phase, who, why string) keeperapi.Result {
	s.stop(t, r, phase, who, why)
	s.tellRollout(t, r, endKinds[phase], r.Nodes, r.All)
	return r.result(r.Nodes)
}

func (r *rollout) result(nodes []string) keeperapi.Result {
	return keeperapi.Result{Rollout: r.ID, Nodes: nodes[:min(len(nodes), 100)], Reached: len(nodes), Changed: len(r.Values)}
}

func (s *State) stop(t *turn, r *rollout, phase keeperapi.Phase, who, why string) {
	r.Phase, r.EndedBy, r.EndWhy, r.EndedAt = phase, who, why, t.At
	s.running = slices.DeleteFunc(s.running, func(x *rollout) bool { return x == r })
	s.forgetRollouts()
}

// tellRollout writes the history and an event for each knob.
func (s *State) tellRollout(t *turn, r *rollout, kind keeperapi.Kind, nodes []string, all bool) {
	for _, knob := range slices.Sorted(maps.Keys(r.Values)) {
		c := keeperapi.Change{Revision: t.revision, Kind: kind, Scope: keeperapi.CanaryScope(r.ID), At: t.At}
		e := keeperapi.Event{Kind: kind, Knob: knob, Scope: r.Scope, Rollout: r.ID, Nodes: nodes, All: all, Why: r.EndWhy}
		if kind == keeperapi.KindRolloutStep {
			c.New, e.Value, e.Deadline = r.given[knob], r.Values[knob], r.Deadline
		} else {
			c.Old, e.Old = r.given[knob], r.Values[knob]
		}
		s.record(t, knob, c)
		t.tell(e)
	}
}

// forgetRollouts keeps the latest ended ones.
func (s *State) forgetRollouts() {
	over := len(s.started) - len(s.running) - s.limits.Rollouts
	s.started = slices.DeleteFunc(s.started, func(r *rollout) bool {
		if over <= 0 || r.Phase == keeperapi.PhaseRunning {
			return false
		}
		over--
		delete(s.rollouts, r.ID)
		return true
	})
}

func (s *State) nextRolloutID() string { return fmt.Sprintf("ro%d", s.revision+1) }

// WouldReach returns the nodes that a step would add to a rollout, in the order of their choice. A rollout without an ID
// stands for one that the next command starts.
func (s *State) WouldReach(r keeperapi.Rollout, step int, at keeperapi.Time) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r.ID = cmp.Or(r.ID, s.nextRolloutID())
	planned := &rollout{Rollout: r}
	planned.read()
	return s.choose(planned, step, at).nodes
}

// choice is who a step reaches in addition.
type choice struct {
	nodes []string // in order of rank
	of    int      // candidates, with those reached before
	all   bool
}

// choose ranks the candidates by a hash of rollout and node, so that every
// member picks the same, no node is always first, and a larger share contains
// a smaller one. Those reached before stay and count. The nodes that get most of a compound
// rollout's changes come first, so that its first step tries as much as it can.
func (s *State) choose(r *rollout, step int, at keeperapi.Time) choice {
	type ranked struct {
		id      string
		changes int
		rank    uint64
	}
	var fresh []ranked
	of := 0
	for _, n := range s.nodes { // any order: sorted below
		changes := s.changesFor(r, n, at)
		if changes == 0 {
			continue
		}
		of++
		if !r.in[n.ID] {
			fresh = append(fresh, ranked{n.ID, changes, rank(r.ID, n.ID)})
		}
	}
	slices.SortFunc(fresh, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.changes, a.changes), cmp.Compare(a.rank, b.rank), cmp.Compare(a.id, b.id))
	})
	want, _ := keeperapi.StepSize(r.Steps[step], of)
	want = min(max(want-len(r.Nodes), 0), len(fresh))
	c := choice{of: of, all: r.Steps[step] == keeperapi.StepAll}
	for _, f := range fresh[:want] {
		c.nodes = append(c.nodes, f.id)
	}
	return c
}

// changesFor returns how many of a rollout's knobs a live node can try. A rollout of one scope needs a node in that
// scope that declares all its knobs, and on which no narrower scope hides one.
func (s *State) changesFor(r *rollout, n *keeperapi.Node, at keeperapi.Time) (count int) {
	if at >= n.Lease || !r.Scope.Covers(n.ID, n.Labels) {
		return 0
	}
	for knob := range r.Values {
		switch {
		case r.Changes == nil && (!s.declares(n, knob) || s.shielded(n, r.Scope, knob)):
			return 0
		case r.Changes == nil || s.declares(n, knob) && r.outcome(s, n, knob) != nil:
			count++
		}
	}
	return count
}

// outcome returns the value that a compound rollout gives to a node that it has reached: what the node holds once the
// rollout is done. It returns nil if that is the present value, or a temporary one.
func (r *rollout) outcome(s *State, n *keeperapi.Node, knob string) *keeperapi.Value {
	scopes := []keeperapi.Scope{keeperapi.Fleet}
	for name, value := range n.Labels { // any order: winner compares the groups
		scopes = append(scopes, keeperapi.Scope(name+"="+value))
	}
	var before, after []layer
	for _, scope := range append(scopes, keeperapi.NodeScope(n.ID)) {
		v := s.at(place{scope, knob})
		before = append(before, layer{scope, v})
		if a, changes := r.changes[place{scope, knob}]; changes {
			v = assigned(v, a, *r.value(a.Value, r.Revision, r.Started))
		}
		after = append(after, layer{scope, v})
	}
	old, _ := winner(before, 0)
	next, isSet := winner(after, 0)
	switch {
	case text(old.value) == text(next.value), isSet && next.value.Deadline != 0:
		return nil
	case isSet:
		return r.value(next.value.Value, r.Revision, r.Started)
	case s.declares(n, knob):
		return r.value(s.schemas[n.Schema].knobs[knob].Default, r.Revision, r.Started)
	}
	return nil
}

// shielded tells whether a value closer to the node than the scope hides the
// knob: then the node would not get a rollout's value in the end either.
func (s *State) shielded(n *keeperapi.Node, scope keeperapi.Scope, knob string) bool {
	layer := scope.Layer()
	if layer != keeperapi.LayerNode && s.scopes[keeperapi.NodeScope(n.ID)][knob] != nil {
		return true
	}
	if layer != keeperapi.LayerFleet {
		return false
	}
	for name, value := range n.Labels {
		if s.scopes[keeperapi.Scope(name+"="+value)][knob] != nil {
			return true
		}
	}
	return false
}

func rank(rollout, node string) uint64 {
	sum := sha256.Sum256([]byte(rollout + "\x00" + node))
	return binary.BigEndian.Uint64(sum[:])
}
