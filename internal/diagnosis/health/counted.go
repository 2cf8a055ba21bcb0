package health

import (
	"cmp"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// failure is an error code, and the API token that got it, if any.
type failure struct{ reason, source string }

// tally counts one kind of request since the node started.
type tally struct {
	succeeded uint64
	failed    map[failure]uint64
}

// row identifies an outcome.
type row struct{ request, app string }

// tallies reads the outcomes that the node counts anyway, so that they cost nothing per message.
func tallies(s *pushdapi.Stats) map[row]tally {
	all := map[row]tally{
		{pushdapi.RequestPublish, ""}: publishes(s, s.Totals.Published, s.DroppedBy, func(pushdapi.TrafficRow) bool { return true }),
		{pushdapi.RequestDeliver, ""}: deliveries(s.Service),
		{pushdapi.RequestWebhook, ""}: webhooks(s.BackEnds()...),
	}
	const overRate = "app_rate" // the application counts these itself, whatever the token
	for _, a := range s.Apps {
		publish := publishes(s, a.Published, s.AppDrops[a.Name], func(r pushdapi.TrafficRow) bool {
			return r.Code != overRate && s.TokenApps[r.Name] == a.Name
		})
		publish.failed[failure{reason: overRate}] = a.RefusedBy["publish_rate_max"]
		all[row{pushdapi.RequestPublish, a.Name}] = publish
		all[row{pushdapi.RequestDeliver, a.Name}] = deliveries(a.Service)
		all[row{pushdapi.RequestWebhook, a.Name}] = webhooks(a.Events, a.Webhooks)
	}
	return all
}

// publishes counts a message that the store has not taken only as a failure, although the node had accepted it.
func publishes(s *pushdapi.Stats, accepted uint64, dropped map[string]uint64, include func(pushdapi.TrafficRow) bool) tally {
	failed, store := map[failure]uint64{}, push.DropStore.String()
	var refused uint64 // because of the store
	for _, r := range s.APIRefusals {
		if !include(r) {
			continue
		}
		failed[failure{r.Code, r.Name}] = r.Total + r.Extra
		if r.Code == store {
			refused += r.Total + r.Extra
		}
	}
	notStored := max(refused, dropped[store]) // a stream, or a list of users, has more drops than refusals
	failed[failure{reason: store}] += notStored - refused
	return tally{accepted - min(accepted, notStored), failed}
}

// deliveries reads the measure of service, which may be nil.
func deliveries(s *pushdapi.Service) tally {
	t := tally{0, map[failure]uint64{}}
	if s == nil {
		return t
	}
	t.succeeded = s.Totals.Delivered
	for reason, n := range s.Totals.LostBy {
		t.failed[failure{reason: reason}] = n
	}
	return t
}

func webhooks(queues ...*pushdapi.Events) tally {
	t := tally{0, map[failure]uint64{}}
	for _, e := range queues {
		if e == nil {
			continue
		}
		t.succeeded += e.Sent
		t.failed[failure{"retried", e.To}] += e.Retries
		for reason, n := range e.DroppedBy {
			t.failed[failure{reason, e.To}] += n
		}
	}
	return t
}

// countedOutcomes returns the outcomes of publishes, deliveries and webhooks between two samples.
func countedOutcomes(s, before *pushdapi.Stats) (all []pushdapi.Outcome) {
	then := tallies(before)
	for r, now := range tallies(s) {
		o := now.since(then[r])
		o.Request, o.App = r.request, r.app
		if o.Total > 0 {
			all = append(all, o)
		}
	}
	slices.SortFunc(all, func(a, b pushdapi.Outcome) int {
		return cmp.Or(cmp.Compare(a.Request, b.Request), cmp.Compare(a.App, b.App))
	})
	return all
}

func (t tally) since(before tally) pushdapi.Outcome {
	o := pushdapi.Outcome{Succeeded: t.succeeded - min(t.succeeded, before.succeeded)}
	var most uint64
	for f, total := range t.failed {
		recent := total - min(total, before.failed[f])
		o.RefusedTotal += total
		o.Refused += recent
		if recent > most {
			most, o.Reason, o.Source = recent, f.reason, f.source
		}
	}
	o.Total = t.succeeded + o.RefusedTotal
	return o
}

func tokensExpiring(s, _ *pushdapi.Stats) string {
	return when(len(s.ExpiringTokens) > 0, "API tokens that are in use will expire (%s); give their users new tokens", Names(s.ExpiringTokens))
}
