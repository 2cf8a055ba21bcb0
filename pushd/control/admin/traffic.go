package admin

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"

	"github.com/pushfleet/pushfleet/internal/prom"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/control/access"
)

func (a *API) traffic(r *http.Request, q url.Values) (any, error) {
	of := q.Get("of")
	if !slices.Contains([]string{pushdapi.TrafficTokens, pushdapi.TrafficGroups, pushdapi.TrafficRefusals}, of) {
		return nil, badQuery("of=%.40q: give tokens, groups or refusals", of)
	}
	grant := access.From(r.Context())
	return slices.DeleteFunc(a.c.Traffic.Rows(of), func(row pushdapi.TrafficRow) bool {
		return of == pushdapi.TrafficGroups && grant.NeedGroup(row.Name) != nil
	}), nil
}

// trafficMetrics writes a series for each token that has published or was refused.
func (a *API) trafficMetrics(p *prom.Page) {
	write := func(of, name, help string, labels func(pushdapi.TrafficRow) []string) {
		rows := a.c.Traffic.Rows(of)
		if len(rows) == 0 {
			return
		}
		slices.SortFunc(rows, func(a, b pushdapi.TrafficRow) int {
			return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Code, b.Code))
		})
		p.Family(name, "counter", help)
		for _, row := range rows {
			p.Sample(prom.Series(name, labels(row)...), float64(row.Total))
		}
	}
	write(pushdapi.TrafficTokens, "pushd_api_messages_total", "Valid messages that the server API received, by token.",
		func(r pushdapi.TrafficRow) []string { return []string{"token", r.Name} })
	write(pushdapi.TrafficRefusals, "pushd_api_refused_total", "Refused calls of the server API and lines of publish streams, by token and error code.",
		func(r pushdapi.TrafficRow) []string { return []string{"token", r.Name, "code", r.Code} })
}
