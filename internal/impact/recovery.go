package impact

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// recovered reports whether there is evidence that an incident is over. The end of its failures is not enough, because
// users who cannot be served give up.
func (a *assessment) recovered(e *entry) bool {
	effect := effectOf(e.ID.Kind)
	if effect != nil && !e.Quiet {
		return false
	}
	e.Deserted = a.deserted(e)
	if e.Deserted != "" {
		return false
	}
	proven := e.Proven >= e.Needed
	if slices.ContainsFunc(e.Awaited, func(k key) bool { return !a.returned(k, proven) }) {
		return false
	}
	switch {
	case proven:
		return true
	case e.ID.Kind == pushdapi.RequestTest: // a test that is no longer made has no address or peer left
		return a.covered == windowSteps && !slices.ContainsFunc(e.Failures, func(k key) bool { return a.of(k).sum() > 0 })
	}
	return effect != nil && effect.beforeLogin && a.isBack(key{Kind: kindConnections, App: e.App})
}

// deserted returns a node on which users had an incident's failures, and which has none of the application's clients
// although it should. The successes of the other nodes say nothing about it.
func (a *assessment) deserted(e *entry) (node string) {
	connections := a.series[key{Kind: kindConnections, App: e.App}]
	if e.Users == 0 || connections == nil || connections.counts.now() < float64(usersMin*len(a.taking)) {
		return ""
	}
	for _, node := range e.Nodes {
		if slices.Contains(a.taking, node) && !slices.Contains(connections.current, node) {
			return node
		}
	}
	return ""
}

// returned reports whether a fallen success is back. proven says that logins work again.
func (a *assessment) returned(k key, proven bool) bool {
	if a.known < lastingSteps {
		return false
	}
	share, ok := a.reach(k.App, a.stepsFor(key{Kind: kindPublished, App: k.App}))
	served := ok && share >= 1-fallShare
	switch k.Kind {
	case kindUsers: // after a long outage, the time of day may have fewer users
		return a.isBack(k) || served && proven
	case kindDelivered:
		return served
	}
	return a.remaining(k) > stoppedShare || a.takenOver(k)
}

// stepsFor returns the fewest steps that have enough events of a series for a share, or else all known steps.
func (a *assessment) stepsFor(k key) int {
	const events = 100
	steps := lastingSteps
	for steps < a.known && a.of(k).last(steps).sum() < events {
		steps++
	}
	return steps
}

// isBack reports whether connections are near their usual level.
func (a *assessment) isBack(k key) bool {
	usual := a.usualOf(k)
	return a.known >= lastingSteps && usual >= usersMin && a.of(k).last(2).mean() >= (1-fallShare)*usual
}
