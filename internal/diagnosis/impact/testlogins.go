package impact

import (
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// This file reports the test logins at the fleet's public URLs.

// checkURL is the advice to test a public URL, which nameURL fills in.
const checkURL = "pushctl check URL"

// nameURL returns incidents whose advice has a URL of the test logins, preferably a failing one.
func (s *State) nameURL(all []pushdapi.Incident) []pushdapi.Incident {
	urls := slices.Sorted(maps.Keys(s.TestLogins))
	if len(urls) == 0 {
		return all
	}
	url := urls[max(0, slices.IndexFunc(urls, func(url string) bool { return !s.TestLogins[url] }))]
	fill := strings.NewReplacer(checkURL, "pushctl check "+pushdapi.TestURL(url)).Replace
	all = slices.Clone(all)
	for i, one := range all {
		all[i].Next, all[i].Evidence, all[i].Cause = fill(one.Next), fill(one.Evidence), fill(one.Cause)
	}
	return all
}

func isTestLogin(k key) bool {
	return k.Kind == pushdapi.RequestTest && !slices.Contains([]string{pushdapi.TestRoute, pushdapi.TestStore, pushdapi.TestAPI}, k.Part)
}

// passesMin is the number of steps in which a test must have passed before its failure is an incident. A filter for
// bots lets the first few requests through.
const passesMin = 5

// noticeUntested reports a failing test login that says nothing about the users.
func (a *assessment) noticeUntested(id key, risen []*series) {
	if isTestLogin(id) && a.usualOf(id) < passesMin {
		a.notices = append(a.notices, pushdapi.Incident{Code: effectOf(id.Kind).code, Evidence: risen[0].detail, Next: "pushctl check " + pushdapi.TestURL(id.Part),
			Message: testSubject(id.Part) + " have never passed for long, so that address is not watched"})
	}
}

// testLogins returns whether the latest test login of the window has passed, for each URL or domain.
func (a *assessment) testLogins() map[string]bool {
	var passed map[string]bool
	for k, s := range a.series {
		if !isTestLogin(k) || s.counts.sum() == 0 {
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
