package impact

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// A fall of the traffic may be an outage or the end of a busy hour. The nodes cannot tell which, so it is a notice.

const (
	stoppedShare = 0.25 // of the usual count, below which a part of the traffic has stopped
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

// noticeFalls gives a notice for each fall that no incident accounts for.
func (a *assessment) noticeFalls() {
	for _, k := range a.fallen() {
		if !slices.ContainsFunc(a.open, func(e *entry) bool { return slices.Contains(e.Awaited, k) || e.ID.Kind == kindLogin && e.App == k.App }) {
			a.noticeFall(k)
		}
	}
	if a.known >= lastingSteps && len(a.open)+len(a.notices) == 0 && a.connected("") == 0 && a.successes(kindEntry, "", "").last(lastingSteps).sum() >= requestsMin {
		a.notices = append(a.notices, pushdapi.Incident{Code: codeTrafficChanged, Message: "messages are published, but no client is connected", Next: "pushctl check URL"})
	}
	a.notices = a.notices[:min(len(a.notices), noticesMax)]
}

func (a *assessment) noticeFall(k key) {
	notice := func(code, subject, next string, clues ...string) {
		from, to := perSecond(a.usualOf(k)), perSecond(a.of(k).last(lastingSteps).mean())
		if isLevel(k) {
			from = units.Count(int64(a.usualOf(k) + 0.5))
			to = units.Count(int64(a.of(k).now()))
		}
		a.notices = append(a.notices, pushdapi.Incident{Code: code, App: k.App, Since: a.usual[k].Fell, Next: next,
			Message: subject + " fell from " + from + " to " + to, Evidence: a.clue(k, clues)})
	}
	logins := []string{pushdapi.RequestConnect, pushdapi.RequestTLS, pushdapi.RequestBlocked, pushdapi.RequestInvalid}
	backEnds := []string{pushdapi.RequestPublish, pushdapi.RequestAPITLS, pushdapi.RequestAPISilent, pushdapi.RequestAPIInvalid}
	clientsStay := a.falls[key{Kind: kindConnections}] == 0
	switch {
	case k.Kind == kindUsers:
		notice(codeConnectionsFalling, "connections", "pushctl closed", logins...)
	case k.Kind == kindDelivered && clientsStay && a.remaining(k) < 0.8*a.remaining(key{Kind: kindPublished, App: k.App}):
		notice(codeTrafficChanged, "messages are still published, but deliveries", "pushctl top groups", kindUnreached)
	case a.remaining(k) > stoppedShare:
	case k.Kind == kindLogin:
		notice(codeTrafficStopped, "logins", "pushctl check URL", logins...)
	case k.Kind == pushdapi.RequestPublish && !a.takenOver(k):
		notice(codeTrafficStopped, effectOf(k.Kind).subject(k.Kind, k.Part), "pushctl top tokens", backEnds...)
	case k.Kind == kindEntry && len(a.taking) > 1 && !a.takenOver(k) && a.clue(k, backEnds) != "":
		notice(codeTrafficStopped, "messages published through "+k.Part, "pushctl top tokens", backEnds...)
	case !clientsStay:
	case k.Kind == kindGroup:
		notice(codeTrafficChanged, "group messages that reach a client", "pushctl top groups", kindUnreached)
	case k.Kind == pushdapi.RequestAck && a.remaining(key{Kind: kindStored}) > 1-CriticalShare:
		notice(codeTrafficStopped, "messages are still stored, but acknowledgements", "pushctl inbox")
	case k.Kind == pushdapi.RequestCommand:
		notice(codeTrafficStopped, "commands and messages of clients", "pushctl top --group-by client")
	case k.Kind == kindConnections && k.Part != "":
		notice(codeConnectionsFalling, "connections over the transport "+k.Part, "pushctl check URL")
	}
}

// clue describes the failure of some kinds that best explains a fall, or returns "".
func (a *assessment) clue(fallen key, kinds []string) (text string) {
	var most float64
	for _, s := range a.sorted() {
		expected := a.usualOf(s.key) * windowSteps
		excess := s.counts.sum() - expected - 3*math.Sqrt(expected)
		if s.Reason != "" && (s.App == "" || s.App == fallen.App) && slices.Contains(kinds, s.Kind) && excess > most && (hasLevel(s.key) || a.accountsFor(s, fallen)) {
			most = excess
			text = fmt.Sprintf("failures with the reason %q rose at that time%s", s.Reason, explain(s.Kind, s.Reason, s.detail))
		}
	}
	return text
}

// accountsFor reports whether a failure has hit at least half of the users or requests that a fall lacks.
func (a *assessment) accountsFor(failure *series, fallen key) bool {
	lacking := a.usualOf(fallen) * (1 - a.remaining(fallen))
	if !isLevel(fallen) {
		lacking *= lastingSteps
	}
	if len(failure.users) == 0 && !routine(failure.key) {
		return 2*failure.counts.sum() >= lacking
	}
	return 2*victims([]*series{failure}) >= max(lacking, 2*usersMin)
}
