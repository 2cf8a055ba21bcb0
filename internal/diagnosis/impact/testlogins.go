package impact

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// This file reports the test logins at the fleet's public URLs.

// noticeUntested reports a test login that has never passed.
func (a *assessment) noticeUntested(id key, risen []*series) {
	if id.Kind == pushdapi.RequestTest && id.Part != pushdapi.TestAPI && a.successes(id.Kind, "", id.Part).sum() == 0 {
		a.notices = append(a.notices, pushdapi.Incident{Code: effectOf(id.Kind).code, Message: testSubject(id.Part) + " have never passed, so that address is not watched",
			Evidence: risen[0].detail, Next: "pushctl check " + pushdapi.TestURL(id.Part)})
	}
}

// testLogins returns whether the latest test login of the window has passed, for each URL or domain.
func (a *assessment) testLogins() map[string]bool {
	var passed map[string]bool
	for k, s := range a.series {
		inside := slices.Contains([]string{pushdapi.TestRoute, pushdapi.TestStore, pushdapi.TestAPI}, k.Part)
		if k.Kind != pushdapi.RequestTest || inside || s.counts.sum() == 0 {
			continue
		}
		if passed == nil {
			passed = map[string]bool{}
		}
		soFar, seen := passed[k.Part]
		successes := a.of(key{Kind: k.Kind, Part: k.Part})
		passed[k.Part] = (soFar || !seen) && (k.Reason == "" || latestCount(s.counts) < latestCount(successes))
	}
	return passed
}

// latestCount returns the index of the last step with a count, or -1.
func latestCount(c counts) int {
	for i, n := range slices.Backward(c) {
		if n > 0 {
			return i
		}
	}
	return -1
}
