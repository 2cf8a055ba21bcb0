package admin

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

func (a *API) traffic(r *http.Request, q url.Values) (any, error) {
	of := q.Get("of")
	if !slices.Contains(pushdapi.TrafficKinds(), of) {
		return nil, badQuery("of=%.40q: expected one of %s", of, list(pushdapi.TrafficKinds()))
	}
	rows := a.c.Traffic.Rows(of)
	if of == pushdapi.TrafficGroups && a.c.GroupSizes != nil {
		rows = a.withMembers(rows)
	}
	grant := access.From(r.Context())
	return slices.DeleteFunc(rows, func(row pushdapi.TrafficRow) bool {
		return of == pushdapi.TrafficGroups && grant.NeedGroup(row.Name) != nil
	}), nil
}

// largestMax is the number of groups that a node lists for their size alone.
const largestMax = 1024

// withMembers fills in the sizes of the busiest groups, and adds the largest of the others.
func (a *API) withMembers(rows []pushdapi.TrafficRow) []pushdapi.TrafficRow {
	busy := make(map[string]*pushdapi.TrafficRow, len(rows))
	for i := range rows {
		busy[rows[i].Name] = &rows[i]
	}
	largest, least := map[string]int64{}, int64(0)
	trim := func() []string {
		names := slices.SortedFunc(maps.Keys(largest), func(a, b string) int { return cmp.Compare(largest[b], largest[a]) })
		for _, name := range names[min(largestMax, len(names)):] {
			least = max(least, largest[name])
			delete(largest, name)
		}
		return names[:len(largest)]
	}
	a.c.GroupSizes(func(name string, members int64) {
		if row := busy[name]; row != nil {
			row.Members = members
		} else if members > least {
			if largest[name] = members; len(largest) == 2*largestMax {
				trim()
			}
		}
	})
	for _, name := range trim() {
		rows = append(rows, pushdapi.TrafficRow{Name: name, Members: largest[name]})
	}
	return rows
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
			p.Count(prom.Series(name, labels(row)...), float64(row.Total))
		}
	}
	write(pushdapi.TrafficTokens, "pushd_api_messages_total", "Valid messages that the server API received, by token.",
		func(r pushdapi.TrafficRow) []string { return []string{"token", r.Name} })
	write(pushdapi.TrafficRefusals, "pushd_api_refused_total", "Refused calls of the server API and lines of publish streams, by token and error code.",
		func(r pushdapi.TrafficRow) []string { return []string{"token", r.Name, "code", r.Code} })
}
