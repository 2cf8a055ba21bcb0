package table

import (
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Traffic renders a ranking of one of pushdapi.TrafficKinds. bySize says that groups are ranked by their members.
func Traffic(of string, bySize bool, rows []pushdapi.TrafficRow, wide bool, st Style) []string {
	name, rate, none := "TOKEN", "PUBLISHED/s 1s", "nothing was published"
	switch of {
	case pushdapi.TrafficGroups:
		name, none = "GROUP", "nothing was published to a group"
	case pushdapi.TrafficRefusals:
		rate, none = "REFUSED/s 1s", "no call was refused"
	case pushdapi.TrafficUsers:
		name, none = "USER", "nothing was published to a user"
	case pushdapi.TrafficApps:
		name, none = "APP", "nothing was published to an application"
	case pushdapi.TrafficUserCloses:
		name, rate, none = "USER", "CLOSED/s 1s", "no user's connection has closed"
	case pushdapi.TrafficUserReports:
		name, rate, none = "USER", "REPORTS/s 1s", "no client has reported a failure"
	case pushdapi.TrafficAppCloses:
		name, rate, none = "APP", "CLOSED/s 1s", "no application's connection has closed"
	case pushdapi.TrafficAddressCloses:
		name, rate, none = "ADDRESS", "CLOSED/s 1s", "no connection has closed"
	}
	if len(rows) == 0 && bySize {
		return []string{"no group has members"}
	}
	if len(rows) == 0 {
		return []string{none + " since the nodes were started or upgraded"}
	}
	g := &Grid{Columns: []Column{{Head: name, Key: true}}}
	if of == pushdapi.TrafficRefusals {
		g.Columns = append(g.Columns, Column{Head: "CODE"})
	} else if of == pushdapi.TrafficGroups {
		g.Columns = append(g.Columns, Column{Head: "MEMBERS", Right: true})
	}
	g.Columns = append(g.Columns, Column{Head: rate, Right: true}, Column{Head: "10s", Right: true}, Column{Head: "100s", Right: true}, Column{Head: "TOTAL", Right: true})
	for _, r := range rows {
		row := []Text{{S: Safe(r.Name)}}
		if of == pushdapi.TrafficRefusals {
			row = append(row, Text{S: Safe(r.Code)})
		} else if of == pushdapi.TrafficGroups {
			row = append(row, Text{S: countCell(r.Members)})
		}
		g.Rows = append(g.Rows, append(row, Text{S: units.Figure(r.Rate.S1)}, Text{S: units.Figure(r.Rate.S10)}, Text{S: units.Figure(r.Rate.S100)}, Text{S: units.Count(r.Total)}))
	}
	lines := g.Lines(st.Columns(wide), st)
	if of == pushdapi.TrafficUserReports {
		lines = append(append(lines, ""), Next("read the latest report: pushctl user "+pushdapi.Quote(Safe(rows[0].Name)))...)
	}
	return lines
}
