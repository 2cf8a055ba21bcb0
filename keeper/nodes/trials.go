package nodes

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

// aftermathMS is for how long the users of an undone rollout may still count as hurt.
const aftermathMS = keeperapi.Time(canary.Aftermath / time.Millisecond)

// trials is what the leader has seen of the users during each rollout.
type trials struct {
	mu        sync.Mutex
	byRollout map[string]*trial
	elected   uint64 // the revision at which this keeper became the leader
}

func (t *trials) lead(revision uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.elected = revision
}

type trial struct {
	before   map[string][]keeperapi.Harm    // by node; nil once the rollout has ended without harm
	problems map[string][]keeperapi.Problem // likewise
	clearAt  keeperapi.Time                 // until then, a harm may be left over from an earlier attempt
	harmedAt keeperapi.Time                 // since when the verdict has been a harm; 0 if it is none
	users    float64                        // the most that the changed nodes have had
	compared string
	clouded  bool // the reference of a changed node is an incident

	usersSince keeperapi.Time // since when the changed nodes have had users without a break; 0 while they have none
	tried      bool           // they have had users for a whole soak time

	inherited  bool            // an earlier leader has started the rollout
	switched   map[string]bool // nodes that have served with the rollout's start settings
	switchedAt keeperapi.Time  // see look
}

func newTrial(r *keeperapi.Rollout) *trial {
	return &trial{before: map[string][]keeperapi.Harm{}, problems: map[string][]keeperapi.Problem{}, usersSince: r.StepAt, switched: map[string]bool{}}
}

// keepReference remembers the first report of a node. A report from an incident serves only until that incident ends:
// a repair must not be undone for the harm that it has not mended yet, but afterwards the same harm is news.
func (t *trial) keepReference(node string, now Seen) {
	before := t.before[node]
	if before == nil {
		t.problems[node] = now.Problems
	}
	if before == nil || canary.InIncident(before) && now.Harms != nil && !canary.InIncident(now.Harms) {
		t.before[node] = now.Harms
	}
}

// assumeReference replaces the reference that only an earlier leader has seen. The node has the change already, so its
// harms and new problems may come from it. The comparison with the other nodes still excuses what all nodes share.
func (t *trial) assumeReference(node string, now Seen, age keeperapi.Time) {
	if t.before[node] != nil || now.Harms == nil {
		return
	}
	before := slices.Clone(now.Harms)
	for i := range before {
		before[i] = keeperapi.Harm{Kind: before[i].Kind, App: before[i].App, Share: chance.Share{Of: before[i].Of}}
	}
	t.before[node] = before
	t.problems[node] = slices.DeleteFunc(slices.Clone(now.Problems), func(p keeperapi.Problem) bool { return p.Seconds*1000 <= float64(age) })
}

func reaches(r *keeperapi.Rollout, n *keeperapi.Node) bool {
	return slices.Contains(r.Nodes, n.ID) || r.All && r.Scope.Covers(n.ID, n.Labels)
}

// begin returns a new trial. Soon after a harmful attempt to change the same knob, it takes the time before that attempt
// as its reference, because the same harm would otherwise look usual. A reference is passed on only once, or a lasting
// harm with another cause would undo every further attempt.
func (t *trials) begin(l *look, rollouts []keeperapi.Rollout) *trial {
	const rememberedMS = 5 * aftermathMS
	own := newTrial(&l.rollout)
	own.inherited = t.elected != 0 && l.rollout.Revision <= t.elected
	for _, r := range slices.Backward(rollouts) {
		earlier := t.byRollout[r.ID]
		if earlier == nil || earlier.harmedAt == 0 || r.Phase != keeperapi.PhaseBroke || l.now-r.EndedAt > rememberedMS {
			continue
		}
		for knob := range r.Values {
			switch _, same := l.rollout.Values[knob]; {
			case same && earlier.clearAt != 0:
				return own
			case same:
				maps.Copy(own.before, earlier.before)
				maps.Copy(own.problems, earlier.problems)
				own.clearAt = r.EndedAt + aftermathMS
				return own
			}
		}
	}
	return own
}

// judge adds the verdict on the users to the look at a running rollout.
func (t *trials) judge(l *look, rollouts []keeperapi.Rollout, nodes []keeperapi.Node, seen map[string]Seen) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := l.rollout.ID
	if t.byRollout[id] == nil {
		t.byRollout[id] = t.begin(l, rollouts)
	}
	own := t.byRollout[id]
	others := slices.DeleteFunc(slices.Clone(rollouts), func(r keeperapi.Rollout) bool {
		return r.ID == id || r.Phase != keeperapi.PhaseRunning && l.now-r.EndedAt > aftermathMS
	})
	var all []canary.Node
	own.clouded = false
	for _, n := range nodes {
		if own.inherited && reaches(&l.rollout, &n) {
			own.assumeReference(n.ID, seen[n.ID], l.now-l.rollout.Started)
		}
		own.keepReference(n.ID, seen[n.ID])
		one := canary.Node{Name: n.ID, Changed: reaches(&l.rollout, &n), Before: own.before[n.ID], Now: seen[n.ID].Harms,
			ProblemsBefore: own.problems[n.ID], Problems: seen[n.ID].Problems}
		own.clouded = own.clouded || one.Changed && canary.InIncident(one.Before)
		for i := range others {
			if reaches(&others[i], &n) {
				one.Others = append(one.Others, others[i].ID)
			}
		}
		all = append(all, one)
	}
	for i, n := range l.reached { // a new leader must hear how the users fare before it continues
		l.reached[i].applied = n.applied && (!own.inherited || seen[n.id].Reported)
	}
	l.users = canary.Judge(all)
	if l.users.Harm != "" && l.now < own.clearAt {
		l.users.Harm = ""
		l.users.Obscured = true
	}
	own.users = max(own.users, l.users.Users)
	own.compared = l.users.Compared
	own.harmedAt = cmp.Or(own.harmedAt, l.now)
	if l.users.Harm == "" {
		own.harmedAt = 0
	}
	l.harmedAt = own.harmedAt
}

// prune drops what is no longer needed of the ended and the forgotten rollouts. It must precede judge.
func (t *trials) prune(rollouts []keeperapi.Rollout) {
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := map[string]*trial{}
	for _, r := range rollouts {
		if own := t.byRollout[r.ID]; own != nil {
			kept[r.ID] = own
			if r.Phase != keeperapi.PhaseRunning && own.harmedAt == 0 {
				own.before, own.problems = nil, nil
			}
		}
	}
	t.byRollout = kept
}

// DescribeUsers adds what this keeper has seen of the users during a rollout.
func (d *Sessions) DescribeUsers(i *keeperapi.RolloutInfo) {
	d.trials.mu.Lock()
	defer d.trials.mu.Unlock()
	if own := d.trials.byRollout[i.ID]; own != nil {
		i.Compared = own.compared
		i.Unjudged = canary.Unjudged(own.users, time.Duration(i.SoakMS)*time.Millisecond)
		if own.clouded && i.Unjudged == "" {
			i.Unjudged = "the change could only be compared with an incident, which began before it and has not ended: see pushctl status"
		}
	}
}
