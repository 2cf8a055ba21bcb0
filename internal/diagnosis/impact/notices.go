package impact

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// A fall of the traffic may be an outage or the end of a busy hour. It is a notice only if it points at a back end.

const (
	stoppedShare = 0.25 // of the usual count, below which a part of the traffic has stopped
	noticesMax   = 8
)

// findFalls compares each success with its usual level.
func (a *assessment) findFalls() {
	if a.known < lastingSteps {
		return
	}
	for k, l := range a.usual {
		if k.Reason != "" || k.Kind == pushdapi.RequestTest {
			continue
		}
		steps := fall(a.of(k).last(a.known), l.Count, l.Spread)
		if steps == 0 {
			l.Fell = time.Time{}
			continue
		}
		a.falls[k] = steps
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

// takenOver reports whether other series of the kind have gained the traffic, as when a token is replaced.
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
		a.notices = append(a.notices, pushdapi.Incident{Code: codeTrafficChanged, Message: "messages are published, but no client is connected", Next: checkURL})
	}
	a.notices = a.notices[:min(len(a.notices), noticesMax)]
}

func (a *assessment) noticeFall(k key) {
	notice := pushdapi.Incident{App: k.App, Since: a.usual[k].Fell}
	fell := " fell from " + perSecond(a.usualOf(k)) + " to " + perSecond(a.of(k).last(lastingSteps).mean())
	switch {
	case k.Kind == kindDelivered && a.isBack(key{Kind: kindConnections}) && a.remaining(k) < (1-fallShare)*a.remaining(key{Kind: kindPublished, App: k.App}):
		notice.Code, notice.Message, notice.Next = codeTrafficChanged, "messages are still published, but deliveries"+fell, "pushctl top groups"
		notice.Evidence = "compare the names that the back end sends with those of the clients, and check that its message IDs are not duplicates"
	case k.Kind == pushdapi.RequestPublish && a.remaining(k) <= stoppedShare && !a.takenOver(k):
		notice.Code, notice.Message, notice.Next = codeTrafficStopped, effectOf(k.Kind).subject(k.Kind, k.Part)+fell, "pushctl top tokens"
	default:
		return
	}
	a.notices = append(a.notices, notice)
}
