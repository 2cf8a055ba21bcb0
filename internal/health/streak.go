package health

import (
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/units"
)

// attemptsFailing finds an application whose attempts mostly fail, but are too rare for any one node to tell.
func attemptsFailing(v *View) (all []Finding) {
	nodeRules := map[string]string{pushdapi.RequestConnect: "connects_refused", pushdapi.RequestSubscribe: "subscribes_refused", pushdapi.RequestCommand: "commands_refused"}
	for _, r := range successRates(v) {
		code := nodeRules[r.Request]
		reported := func(s *pushdapi.Stats) bool { return Has(s, code) }
		if code == "" || r.RefusedRate.S10 <= connectRefusedMax*r.Rate.S10 || slices.ContainsFunc(v.answered(), reported) {
			continue
		}
		if f, ok := streakOf(v, row{r.Request, r.App}); ok {
			all = append(all, f)
		}
	}
	return all
}

func streakOf(v *View, r row) (f Finding, ok bool) {
	var users []uint16
	var connections int64
	var reason, detail string
	for _, s := range v.answered() {
		if !representative(s) {
			continue
		}
		connections += connectionsOf(s, r.app)
		for _, o := range s.Outcomes {
			if (row{o.Request, o.App}) == r && len(o.Streak) > 0 {
				users, reason, f.Where = append(users, o.Streak...), o.StreakReason, append(f.Where, s.Node)
				detail = when(o.Reason == reason, "%s", o.Detail)
			}
		}
	}
	slices.Sort(users)
	clients := len(slices.Compact(users))
	f.Message = fmt.Sprintf("%smost %s requests are refused, for %s so far (%q)%s",
		when(r.app != "", "%s: ", r.app), r.request, units.Plural(clients, "client"), reason, explain(r.request, reason, detail))
	return f, clients >= spreadMin && float64(clients) > affectedShareMin*float64(connections)
}
