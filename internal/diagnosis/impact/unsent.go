package impact

import (
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// This file judges refused messages by their receivers. One token may publish for several applications.

// unsent returns the series of the messages of a token that were refused.
func (a *assessment) unsent(token string) (all []*series) {
	for _, s := range a.sorted() {
		if s.Kind == pushdapi.RequestUnsent && s.Part == token {
			all = append(all, s)
		}
	}
	return all
}

// worstApp returns the harm to the application that loses the largest share of its messages, if it has most of the
// token's refusals or twice their share.
func (a *assessment) worstApp(all harm, token string, steps int) harm {
	h := all
	for _, s := range a.unsent(token) {
		failed := s.counts.last(steps).sum()
		of := failed + a.of(key{Kind: kindPublished, App: s.App}).last(steps).sum()
		if s.App != "" && failed >= requestsMin && failed > h.share*of && (2*failed > all.failed || failed > 2*all.share*of) {
			h = harm{failed: failed, of: of, enough: true, share: failed / of, app: s.App}
		}
	}
	return h
}

// describeUnsent adds the application and the users to an incident of refused messages. The members of groups are not known.
func (a *assessment) describeUnsent(open *entry, h harm) {
	if open.ID.Kind != pushdapi.RequestPublish {
		return
	}
	if open.ID.App == "" {
		open.App = h.app
	}
	var users pushdapi.Numbers
	for _, s := range a.unsent(open.ID.Part) {
		users = pushdapi.AddToSketch(users, s.users...)
	}
	if h.app != "" {
		open.Message = percent(h.share) + " of the messages for " + h.app + " are refused"
	}
	if len(users) > 0 {
		open.Users = int64(math.Round(pushdapi.SketchCount(users)))
		open.Message += "; at least " + units.Plural(open.Users, "user") + " missed messages"
	}
}
