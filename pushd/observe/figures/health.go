package figures

import (
	"cmp"
	"encoding/json"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
)

// problems has a series for each health rule that a node evaluates.
func problems() (all []Figure) {
	for _, rule := range health.Rules() {
		if !rule.OfNode() {
			continue
		}
		all = append(all, level("", `pushd_problem{reason="`+rule.Code+`"}`, "", "1 while the node has this problem, absent otherwise; pushctl status describes it.", func(s *Sample) float64 {
			if slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == rule.Code }) {
				return 1
			}
			return math.NaN()
		}))
	}
	return live(all...)
}

// incidents writes the worst incident of each application. All nodes of a fleet have the same values.
func incidents(p *prom.Page, s *pushdapi.Stats) {
	impact := cmp.Or(s.Impact, &pushdapi.Impact{})
	family := func(name, help string, get func(*pushdapi.Incident) float64) {
		worst := map[string]float64{}
		for _, i := range impact.Incidents {
			worst[i.App] = max(worst[i.App], get(&i))
		}
		p.Family(name, "gauge", help)
		for _, app := range slices.Sorted(maps.Keys(worst)) {
			p.Sample(prom.Series(name, "application", app), worst[app])
		}
	}
	family("pushd_impact_users", "Users of the application that an incident affects in the whole fleet, as in pushctl status; absent without an incident.",
		func(i *pushdapi.Incident) float64 { return float64(max(i.Users, i.Together)) })
	family("pushd_impact_ratio", "The share of the application's users or messages that the incident affects.", func(i *pushdapi.Incident) float64 { return i.Share })
	family("pushd_impact_peak_ratio", "The highest value of pushd_impact_ratio since the incident began. Alerts use it, so that they fire until the incident ends.",
		func(i *pushdapi.Incident) float64 { return max(i.Peak, i.Share) })
	p.Family("pushd_impact_cause", "gauge", "The likely cause of the application's incident, for the text of an alert: 2 for a problem of this node, otherwise 1.")
	for _, entry := range health.ImpactsOn(s) {
		rank := 1.0
		if entry.CauseCode != "" {
			rank = 2
		}
		p.Sample(prom.Series("pushd_impact_cause", "application", entry.App, "cause", entry.Cause), rank)
	}
	p.Family("pushd_locked_out_users", "gauge", "Users in the whole fleet who cannot log in, or keep returning without getting their messages.")
	if !impact.At.IsZero() {
		p.Sample("pushd_locked_out_users", float64(impact.LockedOut))
	}
	p.Family("pushd_reported_users", "gauge", "Users in the whole fleet whose clients report a failure at the stage. A token or a back end vouches for each.")
	for _, stage := range pushdapi.ReportStages() {
		if !impact.At.IsZero() {
			p.Sample(prom.Series("pushd_reported_users", "stage", stage), float64(impact.Reported[stage]))
		}
	}
}

// fleetWide are the values that alerts compare between nodes. A node without peers has none.
func fleetWide() []Figure {
	inFleet := func(get func(*Sample) float64) func(*Sample) float64 {
		return func(s *Sample) float64 {
			if s.Engine == nil || s.Engine.Peers == 0 {
				return math.NaN()
			}
			return get(s)
		}
	}
	return live(
		level("", "pushd_time_seconds", "s", "Unix time by the node's clock; absent without peers.", inFleet(func(s *Sample) float64 { return float64(s.At.UnixMilli()) / 1e3 })),
		level("", "pushd_settings_hash", "", "Checksum of the start settings that a fleet's nodes should share; absent without peers.", inFleet(func(s *Sample) float64 {
			text, _ := json.Marshal(s.Settings) // strings always encode, and keys are sorted
			return float64(crc32.ChecksumIEEE(text))
		})))
}
