package figures

import (
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
)

// outcomes adds up all applications. Except for connects, a kind has series only after its first request.
func outcomes() []Figure {
	counter := func(metric, help string, get func(pushdapi.Outcome) uint64) (all []Figure) {
		for _, kind := range pushdapi.RatedRequests() {
			all = append(all, total("", prom.Series(metric, "kind", kind), "", help, func(s *Sample) float64 {
				o := sumOutcomes(s, kind)
				if o.Total == 0 && kind != pushdapi.RequestConnect {
					return math.NaN()
				}
				return float64(get(o))
			}))
		}
		return all
	}
	return live(slices.Concat(
		counter("pushd_requests_total", "Requests by kind, as in the success rates of pushctl status.", requested),
		counter("pushd_requests_failed_total", "Failed requests by kind.", failed),
		failingShares())...)
}

func requested(o pushdapi.Outcome) uint64 { return o.Total }
func failed(o pushdapi.Outcome) uint64    { return o.RefusedTotal }

func sumOutcomes(s *Sample, kind string) (sum pushdapi.Outcome) {
	for i := range s.Outcomes {
		if o := &s.Outcomes[i]; o.Request == kind && !o.InTotal() {
			sum.Total += o.Total
			sum.RefusedTotal += o.RefusedTotal
			sum.Refused += o.Refused
			sum.Clients += o.Clients
			sum.Rate = sum.Rate.Plus(o.Rate)
			sum.RefusedRate = sum.RefusedRate.Plus(o.RefusedRate)
		}
	}
	return sum
}

// failingShares are the percentages of failed requests, for guards. Neither old failures nor those of a single
// client are evidence about a change.
func failingShares() (all []Figure) {
	for _, kind := range []string{pushdapi.RequestTLS, pushdapi.RequestConnect, pushdapi.RequestSubscribe, pushdapi.RequestCommand, pushdapi.RequestPublish, pushdapi.RequestWebhook} {
		all = append(all, windows(kind+".failing", "", "", func(s *Sample) pushdapi.Windows {
			o := sumOutcomes(s, kind)
			if o.Refused == 0 || o.Clients == 1 {
				return pushdapi.Windows{}
			}
			percent := func(seconds int) float64 {
				return 100 * o.RefusedRate.Of(seconds) / max(o.Rate.Of(seconds), 1/float64(seconds))
			}
			return pushdapi.Windows{S1: percent(1), S10: percent(10), S100: percent(100)}
		})...)
	}
	for i := range all {
		all[i].Metric = ""
	}
	return all
}

// applicationOutcomes writes the requests of each application that has had any.
func applicationOutcomes(p *prom.Page, all []pushdapi.Outcome) {
	all = slices.DeleteFunc(slices.Clone(all), func(o pushdapi.Outcome) bool {
		return o.App == "" || !slices.Contains(pushdapi.RatedRequests(), o.Request)
	})
	if len(all) == 0 {
		return
	}
	family := func(name, help string, get func(pushdapi.Outcome) uint64) {
		p.Family(name, "counter", help)
		for _, o := range all {
			p.Count(prom.Series(name, "application", o.App, "kind", o.Request), float64(get(o)))
		}
	}
	family("pushd_app_requests_total", "The application's part of pushd_requests_total.", requested)
	family("pushd_app_requests_failed_total", "The application's part of pushd_requests_failed_total.", failed)
}
