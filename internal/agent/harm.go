package agent

import (
	"maps"
	"slices"
	"time"
)

// Harm is an incident among the node's own users.
type Harm struct {
	Name     string  // the same for as long as the incident lasts
	Share    float64 // of the application's users or messages, from 0 to 1
	Critical bool
	Message  string
}

// harmGrowthMin is by how much the share of an earlier incident must grow before a rollout counts as its cause.
const harmGrowthMin = 0.15

// watchUsers reverts the values of a running rollout if a critical incident has begun on this node since the node
// applied them.
func (a *Agent) watchUsers(now time.Time) {
	running := map[string][]string{} // the knobs of each rollout
	for name, it := range a.book.items {
		if it.force.canary(now) && !it.force.held.Intended && !it.local && a.own.declares(name) {
			running[it.force.held.Rollout] = append(running[it.force.held.Rollout], name)
		}
	}
	maps.DeleteFunc(a.harmsBefore, func(rollout string, _ map[string]float64) bool { return running[rollout] == nil })
	if len(running) == 0 || a.cfg.Harms == nil {
		return
	}
	harms := a.cfg.Harms()
	for rollout, names := range running {
		before := a.sharesBefore(rollout, harms)
		i := slices.IndexFunc(harms, func(h Harm) bool { return h.Critical && h.Share >= before[h.Name]+harmGrowthMin })
		if i >= 0 {
			force := a.book.items[names[0]].force
			slices.Sort(names)
			a.broken(promise{force.revision, force.held.Guard}, names, rollout, harms[i].Message+" (if that is intended, add --intended)")
		}
	}
}

// sharesBefore returns the shares of the incidents that the node had when it applied a rollout.
func (a *Agent) sharesBefore(rollout string, current []Harm) map[string]float64 {
	if a.harmsBefore == nil {
		a.harmsBefore = map[string]map[string]float64{}
	}
	if a.harmsBefore[rollout] == nil {
		a.harmsBefore[rollout] = map[string]float64{}
		for _, h := range current {
			a.harmsBefore[rollout][h.Name] = max(h.Share, a.harmsBefore[rollout][h.Name])
		}
	}
	return a.harmsBefore[rollout]
}
