package impact

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

const (
	abruptTime   = 50 * time.Second // less than a window, which must still show how the users left
	returnTime   = 40 * time.Second // for which users who leave one by one may stay away, as sleeping phones do
	stoppedShare = 0.25             // of the usual count, below which a part of the traffic has stopped
	noticesMax   = 8
)

func isLevel(k key) bool { return k.Kind == kindUsers || k.Kind == kindConnections }

// findFalls compares each success with its usual level.
func (a *assessment) findFalls() {
	if a.known < lastingSteps {
		return
	}
	for k, l := range a.usual {
		if k.Reason != "" || k.Kind == pushdapi.RequestTest {
			continue
		}
		steps := fall(a.of(k).last(a.known), l.Count, l.Spread, isLevel(k))
		if steps == 0 {
			l.Fell = time.Time{}
			continue
		}
		a.falls[k] = steps
		if isLevel(k) { // earlier steps only look low, because the history of a lost node is gone
			steps = min(steps, quietSteps)
		}
		if l.Fell.IsZero() {
			l.Fell = a.ago(steps)
		}
	}
}

func (a *assessment) fallen() []key { return slices.SortedFunc(maps.Keys(a.falls), compareKeys) }

// remaining returns the current count of a series as a share of its usual count.
func (a *assessment) remaining(k key) float64 {
	return a.of(k).last(lastingSteps).mean() / max(a.usualOf(k), countMin)
}

// excess returns how many more events than usual the series of a kind have had in the window.
func (a *assessment) excess(kind, app string) float64 { return a.excessOf(key{Kind: kind, App: app}) }

func (a *assessment) excessOf(k key) float64 {
	return a.of(k).last(a.known).sum() - a.usualOf(k)*float64(a.known)
}

// missing returns how many connections an application has fewer than usual.
func (a *assessment) missing(app string) float64 {
	k := key{Kind: kindUsers, App: app}
	return max(0, a.usualOf(k)-a.of(k).now())
}

// left reports whether the missing users of an application have closed their connections on purpose.
func (a *assessment) left(app string) bool {
	return 2*a.excess(kindLeave, "") >= max(1, a.missing(app))
}

// reach returns the deliveries for each message of an application, as a share of the usual number. ok is false
// without enough messages.
func (a *assessment) reach(app string, steps int) (share float64, ok bool) {
	published, delivered := key{Kind: kindPublished, App: app}, key{Kind: kindDelivered, App: app}
	messages := a.of(published).last(steps).sum()
	if messages < requestsMin || a.usualOf(delivered) == 0 || a.usualOf(published) == 0 {
		return 0, false
	}
	return a.of(delivered).last(steps).sum() / messages / (a.usualOf(delivered) / a.usualOf(published)), true
}

// unserved reports whether the back ends keep sending, while deliveries have fallen. A campaign to users who are
// offline lowers the reach, but not the deliveries.
func (a *assessment) unserved(app string) bool {
	share, ok := a.reach(app, a.falls[key{Kind: kindDelivered, App: app}])
	return ok && share < 0.8
}

// takenOver reports whether other series of the kind have gained the traffic, as when a token is replaced, or a load
// balancer avoids a node.
func (a *assessment) takenOver(k key) bool {
	enough := func(gain, usual float64) bool { return gain > max(a.usualOf(k)/2, 3*math.Sqrt(usual)) }
	var gains, usuals float64
	for other, s := range a.series {
		if other == k || other.Kind != k.Kind || other.Reason != "" {
			continue
		}
		usual := a.usualOf(other)
		gain := s.counts.last(lastingSteps).mean() - usual
		if enough(gain, usual) {
			return true
		}
		gains += gain
		usuals += usual
	}
	return enough(gains, usuals/lastingSteps)
}

// assessFalls opens an incident for each fall with evidence of harm, and gives a notice for the others.
func (a *assessment) assessFalls() {
	for _, k := range a.fallen() {
		awaited := slices.ContainsFunc(a.open, func(e *entry) bool { return slices.Contains(e.Awaited, k) })
		switch {
		case awaited:
		case k.Kind == kindUsers:
			a.assessUsers(k)
		case k.Kind == kindDelivered:
			a.assessReach(k)
		case a.remaining(k) <= stoppedShare:
			a.assessStop(k)
		}
	}
	if a.known >= lastingSteps && len(a.open)+len(a.notices) == 0 && a.connected("") == 0 && a.successes(kindEntry, "", "").last(lastingSteps).sum() >= requestsMin {
		a.notices = append(a.notices, pushdapi.Incident{Code: codeTrafficChanged, Message: "messages are published, but no client is connected", Next: "pushctl check URL"})
	}
	a.notices = a.notices[:min(len(a.notices), noticesMax)]
}

func (a *assessment) notice(k key, code, next, format string, args ...any) {
	a.notices = append(a.notices, pushdapi.Incident{Code: code, App: k.App, Since: a.usual[k].Fell, Message: fmt.Sprintf(format, args...), Next: next})
}

// beginFall opens the incident of a fallen series.
func (a *assessment) beginFall(k key, code, next, evidence string) *entry {
	e := a.begin(k, code, 0)
	e.Since, e.Awaited, e.Next, e.Evidence, e.Symptom = a.usual[k].Fell, []key{k}, next, evidence, true
	return e
}

// wereCut reports whether many connections ended at once, as in a restart or within two steps.
func (a *assessment) wereCut(k key) bool {
	c := a.of(k).last(a.known)
	for i := range len(c) - 2 {
		if c[i]-c[i+2] >= 1.5*CriticalShare*a.usualOf(k) || c[i]-c[i+1] >= CriticalShare*a.usualOf(k) {
			return true
		}
	}
	return a.falls[k] == a.known
}

// assessUsers tells users who cannot be served from users who have left.
func (a *assessment) assessUsers(k key) {
	age := a.now.Sub(a.usual[k].Fell)
	abrupt := age <= abruptTime && a.remaining(k) <= 1-CriticalShare && (a.wereCut(k) || age >= returnTime)
	returning := 2*a.excess(pushdapi.RequestConnect, k.App) >= a.missing(k.App)
	for _, e := range a.open {
		effect := effectOf(e.ID.Kind)
		switch {
		case effect == nil || e.Quiet:
		case effect.beforeLogin && (e.App == "" || e.App == k.App):
			e.Awaited = append(e.Awaited, k)
			return
		case e.ID.Kind == pushdapi.RequestTest && e.ID.Part != pushdapi.TestAPI && e.ID.Part != pushdapi.TestStore:
			a.beginFall(k, codeClientsGone, e.Next, e.Evidence)
			return
		}
	}
	if abrupt && a.unserved(k.App) && !a.left(k.App) && !returning {
		next, evidence := a.whyGone(k.App)
		a.beginFall(k, codeClientsGone, next, evidence)
		return
	}
	a.notice(k, codeConnectionsFalling, "pushctl closed", "connections fell from %s to %s", units.Count(int64(a.usualOf(k)+0.5)), units.Count(int64(a.of(k).now())))
}

// whyGone explains missing users. Clients may give up after one refusal, which is too brief for an incident of its own.
func (a *assessment) whyGone(app string) (next, evidence string) {
	for _, s := range a.sorted() {
		e := effectOf(s.Kind)
		if e != nil && s.Reason != "" && (s.App == app || s.App == "") && (e.beforeLogin || s.Kind == pushdapi.RequestCommand) &&
			s.Kind != pushdapi.RequestInvalid && 2*a.excessOf(s.key) >= a.missing(app) {
			return "pushctl closed", fmt.Sprintf("%s with the reason %q, and the clients gave up%s", e.counted, s.Reason, explain(s.Kind, s.Reason, s.detail))
		}
	}
	return "pushctl check URL", "their connections ended, and no attempt to return reaches a node; check DNS, the load balancer, the firewall and the login service"
}

// assessReach finds messages that no longer reach the users, although these are connected.
func (a *assessment) assessReach(k key) {
	steps := a.falls[k]
	if !a.unserved(k.App) || a.missing(k.App) > fallShare*a.usualOf(key{Kind: kindUsers, App: k.App}) {
		return
	}
	for _, reason := range []string{"duplicate", "absent"} {
		unreached := key{Kind: kindUnreached, Reason: reason}
		c := a.of(unreached).last(a.known)
		usual := max(a.usualOf(unreached), c[:len(c)-steps].mean())
		if c.last(steps).mean()-usual > 3*math.Sqrt(max(1, usual)/float64(steps)) {
			e := a.beginFall(k, codeTrafficChanged, "pushctl top users", advice[kindUnreached+" "+reason])
			e.Failures = []key{unreached}
			return
		}
	}
	a.notice(k, codeTrafficChanged, "pushctl top groups", "deliveries fell from %s to %s, although the users are connected and messages are published", perSecond(a.usualOf(k)), perSecond(a.of(k).last(steps).mean()))
}

// assessStop judges a part of the traffic that has stopped.
func (a *assessment) assessStop(k key) {
	fell := fmt.Sprintf("fell from %s to %s", perSecond(a.usualOf(k)), perSecond(a.of(k).last(lastingSteps).mean()))
	clientsStay := a.falls[key{Kind: kindConnections}] == 0
	switch {
	case k.Kind == pushdapi.RequestPublish && !a.takenOver(k):
		a.notice(k, codeTrafficStopped, "pushctl top tokens", "%s %s", effectOf(k.Kind).subject(k.Kind, k.Part), fell)
	case !clientsStay:
	case k.Kind == pushdapi.RequestAck && a.usualOf(key{Kind: kindStored}) > 0 && a.remaining(key{Kind: kindStored}) > 1-CriticalShare:
		e := a.beginFall(k, codeTrafficStopped, "pushctl inbox", "messages are still stored, but acknowledgements "+fell+"; check that the clients send ack, and the user names in pushctl inbox")
		e.Share = 1 - a.remaining(k)
		e.Message = percent(e.Share) + " of the stored messages are no longer acknowledged"
	case k.Kind == pushdapi.RequestCommand:
		a.notice(k, codeTrafficStopped, "pushctl top --group-by client", "commands and messages of clients %s", fell)
	case k.Kind == kindConnections && k.Part != "":
		a.notice(k, codeConnectionsFalling, "pushctl check URL", "connections over the transport %s fell from %s to %s", k.Part, units.Count(int64(a.usualOf(k)+0.5)), units.Count(int64(a.of(k).now())))
	}
}

// describeMissing updates the figures of an incident whose users or deliveries have fallen.
func (a *assessment) describeMissing(e *entry) {
	if a.known < lastingSteps {
		return
	}
	var missing, usual float64
	reach := ""
	for _, k := range e.Awaited {
		share, ok := a.reach(k.App, lastingSteps)
		switch k.Kind {
		case kindUsers:
			missing += a.missing(k.App)
			usual += a.usualOf(k)
			if ok && share < 1-fallShare {
				reach = "; messages reach " + percent(share) + " as many clients as usual"
			}
		case kindDelivered:
			if ok || e.Message == "" {
				e.Share = max(0, 1-share)
				e.Message = percent(e.Share) + " of the usual deliveries are missing, although the users are connected"
			}
		}
	}
	// Failures that name their users count them better, unless more users are missing than try to return.
	if usual == 0 || len(e.Failures) > 0 && !e.Quiet && missing < 1.5*float64(e.Users) {
		return
	}
	e.Users, e.Share = int64(missing+0.5), missing/usual
	e.Message = fmt.Sprintf("%s of the usual %s are missing%s", units.Count(e.Users), units.Plural(int64(usual+0.5), "user"), reach)
}
