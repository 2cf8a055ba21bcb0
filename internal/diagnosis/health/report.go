package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// The states of a fleet or a component, beside the severities of problems.
const (
	StateOK      = "ok"
	StateUnknown = "unknown" // no problem was found, but something could not be seen
)

// Report is the verdict on a fleet, and the JSON document of pushctl status.
type Report struct {
	Fleet       string       `json:"fleet,omitempty"` // the keepers' name for their cluster
	At          time.Time    `json:"at"`
	State       string       `json:"state"` // ok, unknown, warning or critical
	Nodes       int          `json:"nodes"`
	Connections int64        `json:"connections"`
	Published   float64      `json:"published_rate"` // messages per second, over 10 s
	Problems    []Finding    `json:"problems"`       // the most serious first
	Unseen      []string     `json:"unseen"`         // what could not be checked, and why
	Components  []Component  `json:"components"`     // those that the fleet has
	Differences []Difference `json:"differences,omitempty"`

	SuccessRates []SuccessRate `json:"success_rates,omitempty"`
	// Changes are the events that may have caused the problems, the oldest first. Judge leaves them empty.
	Changes []timeline.Entry `json:"changes,omitempty"`
	// Risks deserve attention, but do not change the state.
	Risks []string `json:"risks,omitempty"`
	// Impacts have the applications whose users are not served, the worst first. Problems has their effects too.
	Impacts []Impact `json:"impacts,omitempty"`
	// Notices are changes without evidence of harm. They do not change the state.
	Notices []pushdapi.Incident `json:"notices,omitempty"`
	// Acknowledged are the incidents that still last, but do not change the state.
	Acknowledged []pushdapi.Incident `json:"acknowledged,omitempty"`
	// Service is the sum of all nodes that measure it.
	Service *pushdapi.Service `json:"service,omitempty"`
	// Survives says which further loss of a host a fleet from pushctl init would survive. It does not change the state.
	Survives string `json:"survives,omitempty"`
	// UsualSilent is the share of the users who are usually silent, from 0 to 1.
	UsualSilent float64 `json:"usual_silent,omitempty"`
	// UsualUsers is the recent peak of the connected users.
	UsualUsers int64 `json:"usual_users,omitempty"`
	// LockedOut counts the users who cannot get in. Service counts only connected users.
	LockedOut int64 `json:"locked_out,omitempty"`
	// Activity is the traffic now, and then up to ten minutes ago.
	Activity []pushdapi.Activity `json:"activity,omitempty"`
}

// Component sums up one part of the fleet.
type Component struct {
	Name    string `json:"name"`
	State   string `json:"state"`
	Summary string `json:"summary"`
}

// Judge evaluates all rules on a view.
func Judge(v *View) *Report {
	r := &Report{At: v.Now, State: StateOK, Nodes: len(v.Nodes), Problems: append([]Finding{}, findings(v)...), Unseen: unseen(v), Differences: differences(v)}
	r.Risks = slices.Concat(nearestLimit(v), withoutStandby(v), unfinishedRemovals(v), gatewayTokenEnds(v), withoutBackup(v), unknownVariables(v))
	r.SuccessRates, r.Service = successRates(v), pushdapi.FleetService(v.answered())
	r.Survives = Survival(v)
	r.Impacts = impacts(v, r.Problems)
	if assessed := v.assessed(); assessed != nil {
		r.Notices, r.Acknowledged = assessed.Notices, assessed.Acknowledged
		r.UsualSilent, r.UsualUsers = assessed.UsualSilent, assessed.UsualUsers
		r.LockedOut, r.Activity = assessed.LockedOut, assessed.Activity
		r.Risks = append(r.Risks, unwatched(v, assessed)...)
	}
	r.Notices = append(r.Notices, absentGateways(v)...)
	if k := v.BestKeeper(); k != nil {
		r.Fleet = k.Cluster
	}
	for _, s := range v.answered() {
		r.Connections += s.Connections.Total
		r.Published += s.Published.S10
	}
	if len(r.Problems) > 0 {
		r.State = r.Problems[0].Severity
	} else if len(r.Unseen) > 0 {
		r.State = StateUnknown
	}
	for _, c := range []struct {
		name      string
		summarize func(*View) string
	}{{Nodes, sumNodes}, {Check, sumChecks}, {Keepers, sumKeepers}, {Links, sumLinks}, {Partitions, sumPartitions}, {Store, sumStore}, {Delivery, sumDelivery}, {BackEnds, sumBackEnds},
		{TokenKeys, sumTokenKeys}, {Certificates, sumCertificates}, {Config, sumConfig}, {Clocks, sumClocks}} {
		summary, state := c.summarize(v), StateOK
		if i := slices.IndexFunc(r.Problems, func(f Finding) bool { return f.Component == c.name }); i >= 0 {
			state = r.Problems[i].Severity
		} else if c.name == Nodes && (len(v.answered()) < max(1, len(v.Nodes)) || slices.ContainsFunc(v.answered(), notYetReady)) {
			state = StateUnknown
		} else if c.name == Store && (slices.ContainsFunc(v.answered(), opensStore) || storeOf(v).lacksReplica()) {
			state = StateUnknown
		} else if c.name == Check && (unverified(v) != nil || testLogins(v, false) != nil) {
			state = StateUnknown
		} else if c.name == Partitions {
			state = partitionsState(v, r.Problems)
		}
		if summary != "" {
			r.Components = append(r.Components, Component{c.name, state, summary})
		}
	}
	return r
}

// notYetReady reports whether a node is not ready although it is not draining. That is a problem only if it lasts.
func notYetReady(s *pushdapi.Stats) bool { return s.State != "draining" && !s.Ready() }

// opensStore is like notYetReady for a node's access to the store.
func opensStore(s *pushdapi.Stats) bool { return s.Inbox != nil && !s.Inbox.Ready }

func unseen(v *View) []string {
	all := append([]string{}, slices.Concat(v.Unseen, staleAssessment(v), notReturned(v))...)
	if v.KeepersErr != "" && !soleKeeperStarts(v) && keepersUnreachable(v) == nil {
		all = append(all, fmt.Sprintf("the keepers: the nodes reach them, but this machine does not (%s)", v.KeepersErr))
	}
	if len(v.Nodes) == 0 && soleKeeperStarts(v) {
		all = append(all, "the nodes: their keeper has just started, and does not list them yet")
	}
	if v.KeepersRefusal != "" {
		all = append(all, "the keepers: "+v.KeepersRefusal)
	}
	var starting, opening []string
	for _, s := range v.answered() {
		if s.State == "starting" {
			starting = append(starting, s.Node)
		}
		if opensStore(s) && !slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Component == Store }) {
			opening = append(opening, s.Node)
		}
	}
	if starting != nil {
		all = append(all, Names(starting)+": still starting")
	}
	if opening != nil {
		all = append(all, "the store: it is not open yet on "+Names(opening))
	}
	hidden, others := map[string][]string{}, map[string]bool{}
	for _, s := range v.answered() {
		for i := range s.Links {
			others[s.Links[i].Node] = true
		}
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if delete(others, n.Name); n.Stats == nil && n.Alive {
			hidden[n.Err] = append(hidden[n.Err], n.Name)
		}
	}
	for _, why := range byCount(hidden) {
		all = append(all, fmt.Sprintf("%s: %s", Names(hidden[why]), why))
	}
	if len(others) > 0 && len(v.answered()) == len(v.Nodes) { // a node that did not answer may be known by its address only
		all = append(all, Names(slices.Sorted(maps.Keys(others)))+": in the fleet, but not queried")
	}
	return all
}

func sumNodes(v *View) string {
	ready := 0
	var draining []string
	for _, s := range v.answered() {
		if s.State == "draining" {
			draining = append(draining, s.Node)
		} else if s.Ready() {
			ready++
		}
	}
	hidden := 0
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Stats == nil && n.Alive {
			hidden++
		}
	}
	return fmt.Sprintf("%d of %d ready", ready, len(v.Nodes)) + when(hidden > 0, "; %d not seen", hidden) + when(draining != nil, "; draining: %s", Names(draining)) + sumHosts(v)
}

func sumKeepers(v *View) string {
	k := v.BestKeeper()
	if k == nil {
		return ""
	}
	if k.LeaderID == "" && soleKeeperStarts(v) {
		return "1 of 1, starting"
	}
	if k.LeaderID == "" {
		return fmt.Sprintf("%d of %d responding, no leader", len(v.Keepers), len(k.Members))
	}
	up := 0
	for _, m := range k.Members {
		if m.OK || !m.Known {
			up++
		}
	}
	return fmt.Sprintf("%d of %d, leader %s", up, len(k.Members), k.LeaderID)
}

// partitionsOf adds up the partitions that the nodes take themselves to own.
func partitionsOf(v *View) (sum pushdapi.Partitions, owners int) {
	for _, s := range v.answered() {
		if p := s.Partitions; p != nil && p.Owned > 0 {
			owners++
			sum.Total, sum.Owned, sum.Standby, sum.Flooded = p.Total, sum.Owned+p.Owned, sum.Standby+p.Standby, sum.Flooded+p.Flooded
		}
	}
	return sum, owners
}

// partitionsState judges whether the nodes agree on the owners. They also disagree for a moment
// during a planned move, so that is a warning only beside a problem of the links.
func partitionsState(v *View, problems []Finding) string {
	if sum, _ := partitionsOf(v); sum.Owned <= sum.Total {
		return StateOK
	}
	if slices.ContainsFunc(problems, func(f Finding) bool { return f.Component == Links }) {
		return pushdapi.SeverityWarning
	}
	return StateUnknown
}

func sumPartitions(v *View) string {
	sum, owners := partitionsOf(v)
	if extra := sum.Owned - sum.Total; extra > 0 {
		return fmt.Sprintf("%s of %s have two owners%s: the nodes disagree", units.Count(min(extra, sum.Total)), units.Count(sum.Total), when(extra > sum.Total, " or more"))
	}
	return when(owners > 0, "%s of %s owned by %s", units.Count(sum.Owned), units.Count(sum.Total), units.Plural(owners, "node")) +
		when(sum.Owned < sum.Total, ", the rest by nodes that did not respond") +
		when(sum.Standby > 0, ", %s on a standby", units.Count(sum.Standby)) + when(sum.Flooded > 0, ", %s flooded", units.Count(sum.Flooded))
}

func sumLinks(v *View) string {
	links, up, oldest := 0, 0, 0.0
	for _, s := range v.answered() {
		for i := range s.Links {
			if links++; !s.Links[i].Silent {
				up, oldest = up+1, max(oldest, s.Links[i].WaitSeconds)
			}
		}
	}
	return when(links > 0, "%s of %s up", units.Count(up), units.Count(links)) + when(oldest > 0, ", oldest message %s", units.Seconds(oldest))
}

func sumStore(v *View) string {
	return when(v.answered() != nil, "%s", storeOf(v).summary()+lastBackup(v))
}

func sumDelivery(v *View) string {
	var p50, p99, lost float64
	var gaps uint64
	for _, s := range v.answered() {
		p50, p99 = max(p50, s.Latency.P50), max(p99, s.Latency.P99)
		if s.Service != nil {
			lost += s.Service.Lost.S100
			gaps += s.Service.Totals.LostBy[pushdapi.LostInGap]
		}
	}
	latency, losses := "idle", "no losses"
	if p99 > 0 {
		latency = fmt.Sprintf("slowest node p50 %s, p99 %s", units.Seconds(p50), units.Seconds(p99))
	}
	if lost >= 0.005 {
		bound := "about"
		if gaps > 0 { // one of unknown size counts as one message
			bound = "at least"
		}
		losses = bound + " " + units.Plural(int64(lost*100+0.5), "lost message")
	}
	if slices.ContainsFunc(v.answered(), retentionDrops) {
		losses = when(lost >= 0.005, "%s, and ", losses) + "losses to retention limits"
	}
	return when(v.answered() != nil, "%s; %s in 100 s", latency, losses) + when(lost >= 0.005, "%s", leftOut(v))
}

// leftOut explains why lost messages are no problem.
func leftOut(v *View) string {
	service, impact := pushdapi.FleetService(v.answered()), v.assessed()
	if service == nil || impact != nil && len(impact.Incidents)+len(impact.Acknowledged) > 0 {
		return ""
	}
	if service.Unserved == 0 {
		return "; no user is unserved now"
	}
	return "; the verdict leaves out " + units.Plural(service.Unserved, "unserved user") + ": pushctl top --by lost"
}

// retentionDrops reports whether a node has counted losses to a retention limit in the last 100 s.
func retentionDrops(s *pushdapi.Stats) bool {
	return slices.ContainsFunc(s.Series, func(one pushdapi.Series) bool {
		recent := one.Counts[max(0, len(one.Counts)-20):]
		return (one.Kind == "discard" || one.Kind == pushdapi.RequestStore) && slices.ContainsFunc(recent, func(n uint32) bool { return n > 0 })
	})
}

func sumBackEnds(v *View) string {
	failing, answered, oldest := map[string]bool{}, map[string]bool{}, 0.0
	for _, s := range v.answered() {
		for _, e := range s.BackEnds() {
			failing[e.To], oldest = failing[e.To] || e.Failing != "", max(oldest, e.WaitSeconds)
			answered[e.To] = answered[e.To] || e.Sent > 0
		}
	}
	responding, unproven := 0, 0
	for to, fails := range failing {
		switch {
		case fails:
		case answered[to]:
			responding++
		default:
			unproven++
		}
	}
	return when(len(failing) > 0, "%d of %d responding", responding, len(failing)) + when(unproven > 0, ", %d without an accepted event so far", unproven) +
		when(oldest > 0, ", oldest event %s", units.Seconds(oldest))
}

func sumTokenKeys(v *View) string {
	nodes, loaded := 0, 0
	for _, s := range v.answered() {
		if s.Auth.Mode != "jwt" {
			continue
		}
		if nodes++; len(s.Auth.Failing) == 0 {
			loaded++
		}
	}
	return when(nodes > 0, "current on %d of %s", loaded, units.Plural(nodes, "node"))
}

func sumCertificates(v *View) (text string) {
	var first time.Time
	note := func(owner string, all []certstate.Certificate) {
		for _, c := range all {
			if !first.IsZero() && !c.Expires.Before(first) {
				continue
			}
			first, text = c.Expires, "one has expired"
			if left := c.Expires.Sub(v.Now); left > 0 {
				text = "the first expires in " + units.Seconds(left.Seconds())
			}
			text += fmt.Sprintf(" (%s of %s)", cmp.Or(when(c.Flag == clientCertificate, "client port"), c.Flag), owner)
		}
	}
	for _, s := range v.answered() {
		note(s.Node, CertificatesOf(s))
	}
	for _, k := range v.Keepers {
		note(k.Status.ID, k.Status.Certificates)
	}
	return text
}

func sumConfig(v *View) string {
	all := v.answered()
	nodes, text := versions(v)
	switch len(all) {
	case 0:
		return ""
	case 1:
		return all[0].Version + sumKeeperVersions(v)
	}
	if len(nodes) == 1 {
		text = "all " + all[0].Version
	}
	text += sumKeeperVersions(v)
	if n := len(differences(v)); n > 0 {
		return fmt.Sprintf("%s; nodes differ in %s", text, units.Plural(n, "start setting"))
	}
	return text + "; same start settings"
}

func sumClocks(v *View) string {
	all, _ := clocks(v)
	return when(len(all) > 1, "%d of %d within %s of the median", len(all)-len(clockSkew(v)), len(all), units.Seconds(SkewMax.Seconds()))
}
