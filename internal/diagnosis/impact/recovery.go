package impact

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/cohort"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// recovered reports whether there is evidence that an incident is over. The end of its failures is not enough, because
// users who cannot be served give up.
func (a *assessment) recovered(e *entry) bool {
	switch e.ID.Kind {
	case kindLogin:
		return a.loginsResumed(e)
	case kindCut:
		return e.Proven >= e.Needed
	}
	effect := effectOf(e.ID.Kind)
	if effect == nil { // the incident of a cohort
		return !slices.ContainsFunc(a.cohorts.Outages, func(o cohort.Outage) bool { return keyOfCohort(o.ID) == e.ID })
	}
	if !e.Quiet || slices.ContainsFunc(a.cohorts.Outages, func(o cohort.Outage) bool { return o.Calm == 0 && o.String() == e.Cohort }) {
		return false
	}
	proven := e.Proven >= e.Needed
	if slices.ContainsFunc(e.Awaited, func(k key) bool { return !a.returned(e, k, proven) }) {
		return false
	}
	switch {
	case proven:
		return true
	case e.ID.Kind == pushdapi.RequestTest: // it has no address or peer left
		return a.covered == windowSteps && !slices.ContainsFunc(e.Failures, func(k key) bool { return a.of(k).sum() > 0 })
	}
	lockedOut := slices.ContainsFunc(e.Failures, func(k key) bool { return a.at(k).listed >= usersMin })
	return effect.beforeLogin && !lockedOut && a.isBack(key{Kind: kindConnections, App: e.App})
}

// await makes an incident wait for the users or messages that have gone missing during its failures.
func (a *assessment) await(open *entry, e *effect) {
	refused := e.beforeLogin && open.ID.Kind != pushdapi.RequestSlowLogin
	for _, k := range a.fallen() {
		lockedOut := refused && k.Kind == kindUsers && (open.App == "" || open.App == k.App) && a.accountsForMissing(float64(open.Users), k.App)
		if lockedOut || k.Kind == pushdapi.RequestPublish && k == (key{Kind: open.ID.Kind, Part: open.ID.Part}) {
			open.Awaited = include(open.Awaited, k)
		}
	}
}

// accountsForMissing reports whether a number of users is at least half of those that an application is missing.
func (a *assessment) accountsForMissing(users float64, app string) bool {
	return 2*users >= a.missing(app)
}

// listed returns how many users of an incident are known not to have been served since.
func (a *assessment) listed(e *entry) (users float64) {
	for _, k := range e.Failures {
		users += a.at(k).listed
	}
	return users
}

// missing returns how many connections an application has fewer than usual.
func (a *assessment) missing(app string) float64 {
	k := key{Kind: kindUsers, App: app}
	return max(0, a.usualOf(k)-a.of(k).now())
}

// describeMissing counts the users who have given up after the failures of an incident.
func (a *assessment) describeMissing(e *entry) {
	var missing, usual float64
	for _, k := range e.Awaited {
		if k.Kind == kindUsers {
			missing += a.missing(k.App)
			usual += a.usualOf(k)
		}
	}
	if usual > 0 && e.Quiet && a.known >= lastingSteps {
		usual = max(usual, a.usualOf(a.population(effectOf(e.ID.Kind), e.ID)))
		e.Users = int64(missing + 0.5)
		e.Share = missing / usual
		e.Message = fmt.Sprintf("%s of the usual %s are missing", units.Count(e.Users), units.Plural(int64(usual+0.5), "user"))
	}
}

// returned reports whether a fallen success is back. proven says that logins work again.
func (a *assessment) returned(e *entry, k key, proven bool) bool {
	switch {
	case a.known < lastingSteps:
		return false
	case k.Kind == kindUsers && proven && e.Named && !a.accountsForMissing(a.listed(e)+e.GaveUp, k.App):
		return true // the refused users are back, and others have left meanwhile
	case k.Kind == kindUsers: // after a long outage, the time of day may have fewer users and fewer messages
		published, delivered := a.remaining(key{Kind: kindPublished, App: k.App}), a.remaining(key{Kind: kindDelivered, App: k.App})
		return a.isBack(k) || proven && published > 0 && min(delivered, a.remaining(k)) >= (1-fallShare)*published
	}
	return a.remaining(k) > stoppedShare || a.takenOver(k)
}

// isBack reports whether connections are near their usual level.
func (a *assessment) isBack(k key) bool {
	usual := a.usualOf(k)
	return a.known >= lastingSteps && usual >= usersMin && a.of(k).last(2).mean() >= (1-fallShare)*usual
}
