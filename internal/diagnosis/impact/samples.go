package impact

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// countSamples adds one step to the logins that were sampled through reportUrl, and notices if their reports are missing.
func (a *assessment) countSamples(before pushdapi.Samples) {
	const remembered, fading = 50, 0.995 // samples, and their weight after a step without any
	kept := fading * remembered / (remembered + a.sampled(pushdapi.SampleAsked).now())
	add := func(sum float64, part string) float64 { return kept*sum + a.sampled(part).now() }
	s := pushdapi.Samples{Offered: add(before.Offered, pushdapi.SampleOffered), Asked: add(before.Asked, pushdapi.SampleAsked), Arrived: add(before.Arrived, pushdapi.SampleArrived)}
	a.samples = s
	if before.Asked >= requestsMin && 4*before.Arrived < before.Asked && 4*s.Arrived < s.Asked { // a report may arrive a step later
		a.notices = append(a.notices, pushdapi.Incident{Code: "reports_missing", Message: fmt.Sprintf("only %.0f of %.0f sampled logins were reported through reportUrl, so failures may go unreported too", s.Arrived, s.Asked),
			Evidence: "check that address, the back end's API token, and that the back end forwards to this fleet with the user's name"})
	}
}

func (a *assessment) sampled(part string) counts {
	return a.of(key{Kind: pushdapi.RequestSample, Part: part})
}

func (a *assessment) loginsPerSample() float64 {
	return max(1, a.samples.Offered/max(1, a.samples.Asked))
}

// describeSamples gives the failures that clients report without a connection their denominator.
func (a *assessment) describeSamples(id key) string {
	if a.samples.Arrived < 1 || id.Kind != pushdapi.ReportedToken && id.Kind != pushdapi.ReportedConnect {
		return ""
	}
	return "; in the last minute, reportUrl has also confirmed about " + units.Plural(int64(a.sampled(pushdapi.SampleArrived).sum()*a.loginsPerSample()), "login")
}
