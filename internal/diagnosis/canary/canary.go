// Package canary judges whether a rollout, an upgrade or a restart hurts users. It compares the changed nodes with their
// own time before the change, and with the unchanged nodes if there are any. It does no I/O and reads no clock.
package canary

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
	"github.com/pushfleet/pushfleet/internal/diagnosis/cohort"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

const (
	// HarmLasts is how long a harm must last before it stops a change.
	HarmLasts = 6 * time.Second
	// Aftermath is how long users may count as hurt after their harm has ended, and how long an obscured step waits.
	Aftermath = time.Minute
)

// usersMin is the number of users below which only a harm to most of them stands out from chance.
const usersMin = 20

// CanJudge reports whether so many users can show that a change is harmless.
func CanJudge(users float64) bool { return users >= usersMin }

// Users returns the users of a node, including those whom it refuses.
func Users(harms []keeperapi.Harm) float64 { return measure{kind: keeperapi.HarmUnserved}.of(harms).Of }

// InIncident reports whether a node measured its harms during an incident.
func InIncident(harms []keeperapi.Harm) bool {
	return slices.ContainsFunc(harms, func(h keeperapi.Harm) bool { return h.Incident })
}

// Node is one node as a rollout sees it.
type Node struct {
	Name    string
	Changed bool
	Others  []string         // the other rollouts whose values it holds, or has held a moment ago
	Before  []keeperapi.Harm // when the rollout began, or when the incident ended that it began in
	Now     []keeperapi.Harm

	ProblemsBefore, Problems []keeperapi.Problem
}

// Verdict is the result of Judge.
type Verdict struct {
	Harm string // what the rollout does to users; "" for nothing
	Node string // the changed node with the most victims of Harm
	// Obscured says that the step should wait: changed nodes have a harm which belongs to another rollout and may hide
	// one of this rollout, or a problem whose cause is not clear yet.
	Obscured bool
	Users    float64 // on the changed nodes
	Compared string  // the shares of unserved users, in words
}

// measure selects the same keeperapi.Harm of all nodes.
type measure struct{ kind, app string }

func (m measure) of(harms []keeperapi.Harm) keeperapi.Harm {
	for _, h := range harms {
		if h.Kind == m.kind && h.App == m.app {
			return h
		}
	}
	return keeperapi.Harm{}
}

// threshold is lower than that of an incident, because a rollout is tested only briefly, and undoing it wakes nobody.
func (m measure) threshold() chance.Threshold {
	switch m.kind {
	case keeperapi.HarmUnserved, keeperapi.HarmReported:
		return chance.Threshold{Excess: 0.025, Z: 3.5}
	case keeperapi.HarmLogins:
		return chance.Threshold{Excess: 0.15, Z: 3.5}
	case keeperapi.HarmSilent:
		return cohort.Silence()
	}
	return chance.Threshold{Excess: 0.15, Z: 6} // requests fail in bursts
}

// comparison has the shares of one measure.
type comparison struct {
	measure
	changed, before, unchanged chance.Share
}

func (m measure) compare(nodes []Node) comparison {
	c := comparison{measure: m}
	for _, n := range nodes {
		now, before := m.of(n.Now).Share, m.of(n.Before)
		if m.kind == keeperapi.HarmSilent { // silent clients stay when the others leave
			now.Of = max(now.Of, before.Of)
		}
		if n.Changed {
			c.changed = c.changed.Plus(now)
			c.before = c.before.Plus(now.Past(max(before.Usual, before.Ratio())))
		} else {
			c.unchanged = c.unchanged.Plus(now)
		}
	}
	if m.kind == keeperapi.HarmUnserved {
		c.changed = countOnce(c.changed, nodes, true)
		c.before = c.changed.Past(c.before.Ratio())
		c.unchanged = countOnce(c.unchanged, nodes, false)
	}
	return c
}

// countOnce corrects a sum of the changed or unchanged nodes' users. A load balancer spreads the polls of one user
// over all nodes.
func countOnce(sum chance.Share, nodes []Node, changed bool) chance.Share {
	var victims, users []pushdapi.Numbers
	for _, n := range nodes {
		if n.Changed == changed {
			h := measure{kind: keeperapi.HarmUnserved}.of(n.Now)
			victims = append(victims, h.Victims)
			users = append(users, h.Users)
		}
	}
	part := math.Round(sum.Part * pushdapi.DistinctShare(victims))
	return chance.Share{Part: part, Of: max(part, math.Round(sum.Of*pushdapi.DistinctShare(users)))}
}

func (c comparison) hasControl() bool {
	return c.unchanged.Of >= usersMin && c.kind != keeperapi.HarmReported
}

func (c comparison) isHarmful() bool {
	const victimsMin = 3
	t := c.threshold()
	control := chance.Threshold{Excess: t.Excess, Z: 0.75 * t.Z} // it only has to rule out a cause that all nodes share
	return c.changed.Part >= victimsMin && c.changed.Exceeds(c.before, t) && (!c.hasControl() || c.changed.Exceeds(c.unchanged, control))
}

// rank is highest for the measure that describes a harm best. Refused logins matter only if their users do not show.
func (c comparison) rank() float64 {
	if c.kind == keeperapi.HarmLogins {
		return 0
	}
	return c.changed.Z(c.before)
}

func (c comparison) String() string {
	percent := func(s chance.Share) string { return fmt.Sprintf("%g %%", math.Round(1000*s.Ratio())/10) }
	if c.hasControl() {
		return percent(c.changed) + ", other nodes " + percent(c.unchanged)
	}
	return percent(c.changed) + ", before " + percent(c.before)
}

// Judge compares all harms and problems that the changed nodes report.
func Judge(nodes []Node) (v Verdict) {
	everyone := measure{kind: keeperapi.HarmUnserved}.compare(nodes)
	v.Users = everyone.changed.Of
	if v.Users > 0 {
		v.Compared = "unserved " + everyone.String() + describeHandled(nodes)
	}
	var worst float64
	for _, m := range measuresOf(nodes) {
		c := m.compare(nodes)
		switch {
		case !c.isHarmful():
		case m.belongsToOther(nodes):
			v.Obscured = true
		case c.rank() >= worst:
			worst = c.rank()
			v.Node, v.Harm = c.describe(nodes)
		}
	}
	if v.Harm == "" {
		v.judgeProblems(nodes)
	}
	return v
}

// describeHandled compares the slowest times from publish to handled, if the changed nodes measure them.
func describeHandled(nodes []Node) string {
	slowest := map[bool]float64{}
	for _, n := range nodes {
		slowest[n.Changed] = max(slowest[n.Changed], measure{kind: keeperapi.HarmUnserved}.of(n.Now).HandledSeconds)
	}
	if slowest[true] == 0 {
		return ""
	}
	text := "; handled in " + units.Seconds(slowest[true])
	if slowest[false] > 0 {
		text += ", other nodes " + units.Seconds(slowest[false])
	}
	return text
}

// measuresOf returns the measures that have a victim on a changed node.
func measuresOf(nodes []Node) []measure {
	all := map[measure]bool{}
	for _, n := range nodes {
		for _, h := range n.Now {
			if n.Changed && h.Part > 0 {
				all[measure{h.Kind, h.App}] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b measure) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.app, b.app)) })
}

// belongsToOther reports whether a harm disappears once nodes are compared only with nodes that agree in another rollout.
func (m measure) belongsToOther(nodes []Node) bool {
	others := map[string]bool{}
	for _, n := range nodes {
		for _, id := range n.Others {
			others[id] = true
		}
	}
	for id := range others {
		parts := map[bool][]Node{}
		for _, n := range nodes {
			holds := slices.Contains(n.Others, id)
			parts[holds] = append(parts[holds], n)
		}
		with, without := m.compare(parts[true]), m.compare(parts[false])
		if with.changed.Of == 0 || without.isHarmful() {
			continue
		}
		if with.hasControl() && !with.isHarmful() || !with.hasControl() && without.changed.Of >= usersMin {
			return true
		}
	}
	return false
}

func (c comparison) describe(nodes []Node) (node, text string) {
	var most keeperapi.Harm
	for _, n := range nodes {
		if h := c.of(n.Now); n.Changed && h.Part > most.Part {
			most = h
			node = n.Name
		}
	}
	subject := c.kind
	if c.kind == keeperapi.HarmUnserved || c.kind == keeperapi.HarmSilent || c.kind == keeperapi.HarmReported {
		subject = "users"
	}
	if c.app != "" {
		subject += " of " + c.app
	}
	return node, fmt.Sprintf("%s of %s %s %s (%s)", units.Count(int64(c.changed.Part+0.5)), units.Count(int64(c.changed.Of+0.5)), subject, most.Text, c)
}

// Unjudged says why a rollout may have hurt users unnoticed, or returns "". users is the highest Verdict.Users.
func Unjudged(users float64, soak time.Duration) string {
	const soakMin = 30 * time.Second
	switch {
	case users == 0:
		return "the change was not tested: the changed nodes reported no users"
	case !CanJudge(users):
		return fmt.Sprintf("too few users to judge the change: the changed nodes reported %.0f, and the comparison needs %d", users, usersMin)
	case soak < soakMin:
		return fmt.Sprintf("too little time to judge the change: harm to users can take %s to show", soakMin)
	}
	return ""
}
