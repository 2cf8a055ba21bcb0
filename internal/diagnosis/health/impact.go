package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Impact is the entry of one application whose users are not served.
type Impact struct {
	App      string              `json:"app,omitempty"` // "" stands for users without a known application
	Severity string              `json:"severity"`
	Since    time.Time           `json:"since"`
	Users    int64               `json:"users"` // as in pushdapi.Incident, of the largest effect
	Share    float64             `json:"share"`
	Effects  []pushdapi.Incident `json:"effects"` // the one that explains the others first
	Cause    string              `json:"cause"`   // the likely one, in words
	// CauseCode is that of the problem which is the likely cause. It is empty if no component explains the effects.
	CauseCode string `json:"cause_code,omitempty"`
	Next      string `json:"next,omitempty"` // the command to run next
	// Changes are the events that may have caused it, the most likely first. Judge leaves them empty.
	Changes []timeline.Entry `json:"changes,omitempty"`

	Nodes []string `json:"nodes,omitempty"` // on which the cause shows; empty for the fleet as a whole
}

// impactAgeMax is the age from which an assessment says nothing about the present. It covers a change of the assessor.
const impactAgeMax = 45 * time.Second

// assessed returns the assessment that covers the most nodes, with times by the observer's clock, or nil.
func (v *View) assessed() *pushdapi.Impact {
	var best *pushdapi.Stats
	for _, s := range v.answered() {
		if s.Impact != nil && (best == nil || compareAssessments(s, best) > 0) {
			best = s
		}
	}
	if best == nil {
		return nil
	}
	impact, offset := *best.Impact, time.Duration(0)
	for _, n := range v.Nodes {
		if n.Stats != nil && n.Stats.Node == impact.By && v.Now.Sub(n.Stats.At).Abs() > SkewMax {
			offset = v.Now.Sub(n.Stats.At)
		}
	}
	shift := func(all []pushdapi.Incident) []pushdapi.Incident {
		all = slices.Clone(all)
		for i := range all {
			if !all[i].Since.IsZero() {
				all[i].Since = all[i].Since.Add(offset)
			}
		}
		return all
	}
	impact.At, impact.Incidents, impact.Notices = impact.At.Add(offset), shift(impact.Incidents), shift(impact.Notices)
	impact.Acknowledged = shift(impact.Acknowledged)
	if slices.ContainsFunc(v.answered(), func(s *pushdapi.Stats) bool { return s.Impact != nil && s.Impact.By == s.Node && s.Node != impact.By }) {
		impact.Notices = nil // the traffic of the other part of the fleet only seems to have fallen
	}
	// Nodes that do not reach each other assess separately, and each may see harm that the others cannot.
	for _, s := range v.answered() {
		if s.Impact != nil && s.Impact.By == s.Node && s.Node != impact.By && (s.Fleet == pushdapi.FleetOff || len(impact.Incidents) == 0) {
			impact.Incidents = append(impact.Incidents, s.Impact.Incidents...)
			impact.Acknowledged = append(impact.Acknowledged, s.Impact.Acknowledged...)
		}
	}
	return &impact
}

func compareAssessments(a, b *pushdapi.Stats) int {
	isOwn := func(s *pushdapi.Stats) int {
		if s.Impact.By == s.Node { // the other nodes get it one step later
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(a.Impact.Nodes, b.Impact.Nodes), isOwn(a)-isOwn(b), a.Impact.At.Compare(b.Impact.At))
}

// problemOf describes an incident as a problem. The rule with its code fills in the rest.
func problemOf(i *pushdapi.Incident) pushdapi.Problem {
	return pushdapi.Problem{Code: i.Code, Severity: i.Severity, Since: i.Since, Next: i.Next,
		Message: when(i.App != "", "%s: ", i.App) + i.Message + when(i.Evidence != "", ": %s", i.Evidence)}
}

// incidentProblems returns the fleet's incidents that concern a node.
func incidentProblems(s *pushdapi.Stats) (all []pushdapi.Problem) {
	if s.Impact == nil {
		return nil
	}
	for _, i := range s.Impact.Incidents {
		if len(i.Nodes) == 0 || slices.Contains(i.Nodes, s.Node) {
			all = append(all, problemOf(&i))
		}
	}
	return all
}

// incidentFindings returns a finding for each incident of the fleet.
func incidentFindings(v *View) (all []Finding) {
	impact := v.assessed()
	if impact == nil {
		return nil
	}
	rules := Rules()
	for _, i := range impact.Incidents {
		f := Finding{Problem: problemOf(&i), Where: i.Nodes, Effect: true}
		if r := ruleOf(rules, i.Code); r != nil {
			r.describe(&f.Problem)
		}
		all = append(all, f)
	}
	return all
}

// impacts joins the incidents of each application into one entry with its likely cause.
func impacts(v *View, findings []Finding) []Impact {
	assessed := v.assessed()
	if assessed == nil {
		return nil
	}
	return join(assessed.Incidents, findings)
}

// ImpactsOn is Report.Impacts as far as one node can tell, with causes that have no changing figures.
func ImpactsOn(s *pushdapi.Stats) []Impact {
	incidents := slices.Clone(cmp.Or(s.Impact, &pushdapi.Impact{}).Incidents)
	for i := range incidents {
		incidents[i].Evidence = cmp.Or(incidents[i].Cause, incidents[i].Evidence)
	}
	var own []Finding
	for _, p := range s.Problems {
		p.Message = p.Summary
		own = append(own, Finding{Problem: p, Where: []string{s.Node}})
	}
	return join(incidents, own)
}

func join(incidents []pushdapi.Incident, findings []Finding) (all []Impact) {
	for _, i := range incidents {
		at := slices.IndexFunc(all, func(entry Impact) bool { return entry.App == i.App })
		if at < 0 {
			at, all = len(all), append(all, Impact{App: i.App, Severity: i.Severity, Since: i.Since})
		}
		entry := &all[at]
		entry.Effects = append(entry.Effects, i)
		entry.Users, entry.Share = max(entry.Users, i.Users, i.Together), max(entry.Share, i.Share)
		if i.Severity == pushdapi.SeverityCritical {
			entry.Severity = i.Severity
		}
		if i.Since.Before(entry.Since) {
			entry.Since = i.Since
		}
	}
	for i := range all {
		all[i].explain(findings)
	}
	return all
}

// explain finds the likely cause. An error that names its cause is better evidence than a problem at the same time.
func (entry *Impact) explain(findings []Finding) {
	slices.SortStableFunc(entry.Effects, func(a, b pushdapi.Incident) int { return explains(&b) - explains(&a) })
	first := &entry.Effects[0]
	entry.Cause, entry.Next, entry.Nodes = first.Evidence, first.Next, first.Nodes
	if !first.Symptom {
		return
	}
	if f := likelyCause(findings, entry); f != nil {
		entry.Cause = when(len(f.Where) > 0, "%s: ", Names(f.Where)) + f.Message
		entry.CauseCode, entry.Next, entry.Nodes = f.Code, cmp.Or(f.Next, first.Next), f.Where
	}
}

// explains ranks an effect by how much it says about the cause. A node's refusal or a client's report comes before the tests that fail
// because of it. Late or silent clients and failing tests come before the delays and drops that follow from them.
func explains(i *pushdapi.Incident) int {
	switch {
	case !i.Symptom:
		return 3
	case i.Code == "connects_refused" || i.Code == "client_connect":
		return 2
	case i.Code == "clients_late" || i.Code == "clients_reconnecting" || i.Code == "clients_gone" || i.Code == "tests_failing" || i.Code == "handshakes_failing":
		return 1
	}
	return 0
}

// staleAssessment says that nobody knows whether the users are served.
func staleAssessment(v *View) []string {
	impact := v.assessed()
	running := slices.ContainsFunc(v.answered(), func(s *pushdapi.Stats) bool { return s.ProcessSeconds > impactAgeMax.Seconds() && s.Impact != nil })
	fresh := slices.ContainsFunc(v.answered(), func(s *pushdapi.Stats) bool { return s.Impact != nil && s.At.Sub(s.Impact.At) < impactAgeMax })
	if impact == nil || !running || fresh || len(clockSkew(v)) > 0 {
		return nil
	}
	return []string{"the effect on users: " + impact.By + " has stopped assessing it, and no node has taken over"}
}

// notReturned says that many users are still missing after all nodes have started anew.
func notReturned(v *View) []string {
	const usersMin = 10
	impact, service := v.assessed(), cmp.Or(pushdapi.FleetService(v.answered()), &pushdapi.Service{})
	if impact == nil || len(impact.Activity) < 2 || len(v.answered()) < impact.Nodes {
		return nil
	}
	ranBefore := func(s *pushdapi.Stats) bool { return s.UptimeSeconds > s.At.Sub(impact.Activity[1].At).Seconds() }
	missing := impact.UsualUsers - service.Users
	if missing < max(usersMin, impact.UsualUsers/4) || slices.ContainsFunc(v.answered(), ranBefore) {
		return nil
	}
	return []string{fmt.Sprintf("%s of the usual %s: they have not returned since the nodes started", units.Count(missing), units.Plural(impact.UsualUsers, "user"))}
}

// unwatched returns the risk that nothing tests the way from the users to the nodes. A fleet that is only being tried
// out has no authentication or no clients.
func unwatched(v *View, impact *pushdapi.Impact) []string {
	if !impact.Unwatched || !slices.ContainsFunc(v.answered(), func(s *pushdapi.Stats) bool { return s.Auth.Mode != "none" && s.Connections.Total > 0 }) {
		return nil
	}
	return []string{"no test login watches your public URL, so a failed load balancer may go unnoticed: run pushctl knob set check.urls https://push.example.com"}
}
