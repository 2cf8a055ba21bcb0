package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// withIncidents makes gw-1 the assessor of some incidents, which all nodes then report.
func withIncidents(v *View, incidents ...pushdapi.Incident) {
	for _, s := range v.answered() {
		s.Impact = &pushdapi.Impact{At: noon(), By: "gw-1", Nodes: len(v.answered()), Incidents: incidents}
		s.Problems = append(s.Problems, incidentProblems(s)...)
	}
}

func TestOneIncidentIsOneEntryWithItsCause(t *testing.T) {
	f := func(want string, fault func(*View), incidents ...pushdapi.Incident) {
		t.Helper()
		v := soundFleet(3)
		fault(v)
		withIncidents(v, incidents...)
		r := Judge(v)
		got := r.State
		for _, entry := range r.Impacts {
			got += fmt.Sprintf("; %s %d users, %d effects, cause %q", entry.App, entry.Users, len(entry.Effects), entry.CauseCode+" "+entry.Cause)
		}
		for _, p := range r.Problems {
			got += "; " + p.Code + when(p.Effect, " (effect)") + when(p.CausedBy != "", " from %s", p.CausedBy)
		}
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	problem := func(node int, code string, age time.Duration) func(*View) {
		return func(v *View) {
			p := pushdapi.Problem{Code: code, Message: "it fails", Since: noon().Add(-age)}
			ruleOf(Rules(), code).describe(&p)
			v.Nodes[node].Stats.Problems = append(v.Nodes[node].Stats.Problems, p)
		}
	}
	began := noon().Add(-10 * time.Minute)
	refused := pushdapi.Incident{Code: "connects_refused", App: "shop", Severity: "critical", Users: 40, Since: began, Evidence: "a wrong key"}
	late := pushdapi.Incident{Code: "delivery_slow", App: "shop", Severity: "warning", Users: 9, Since: began, Evidence: "they wait", Symptom: true}

	full := pushdapi.Incident{Code: "connects_refused", App: "shop", Severity: "critical", Users: 40, Since: began, Evidence: "the node is full", Symptom: true}
	tests := pushdapi.Incident{Code: "tests_failing", App: "shop", Severity: "critical", Since: began, Evidence: "look at DNS", Symptom: true}

	f(`critical; shop 40 users, 2 effects, cause " the node is full"; tests_failing (effect); connects_refused (effect)`, func(*View) {}, tests, full)
	f(`critical; shop 40 users, 2 effects, cause " a wrong key"; connects_refused (effect); loop_silent; delivery_slow (effect)`, problem(1, "loop_silent", time.Hour), late, refused)
	f(`critical; shop 9 users, 1 effects, cause "loop_silent gw-2: it fails"; loop_silent; delivery_slow (effect)`, problem(1, "loop_silent", time.Hour), late)
	f(`critical; shop 9 users, 1 effects, cause " they wait"; loop_silent; delivery_slow (effect)`, problem(1, "loop_silent", time.Minute), late) // it began too late
	f(`warning; shop 9 users, 1 effects, cause " they wait"; delivery_slow (effect); backup_overdue`, problem(1, "backup_overdue", time.Hour), late)
	f("critical; node_down; link_down from node_down; keeper_down from node_down; store_degraded from node_down; knob_drift", func(v *View) {
		v.Nodes[2] = Node{Name: "gw-3", Err: "refused"}
		v.Keepers[1].Status.Members[2].OK, v.Keepers[1].Status.Members[2].ID = false, "gw-3"
		for _, code := range []string{"link_down", "store_degraded", "knob_drift"} {
			problem(0, code, 0)(v)
		}
	})
}

func TestNoticesLeaveTheFleetHealthy(t *testing.T) {
	v := soundFleet(3)
	withIncidents(v)
	v.Nodes[0].Stats.Impact.Notices = []pushdapi.Incident{{Code: "traffic_stopped"}}
	if r := Judge(v); r.State != StateOK || len(r.Notices) != 1 {
		t.Errorf("%+v", r)
	}
}

func TestOldAssessmentIsNoEvidence(t *testing.T) {
	v := soundFleet(3)
	withIncidents(v)
	for _, s := range v.answered() {
		s.Impact.At = noon().Add(-time.Minute)
	}
	if r := Judge(v); r.State != StateUnknown || !strings.Contains(r.Unseen[0], "effect on users") {
		t.Errorf("%+v", r)
	}
}

func TestNodeReportsTheIncidentsThatConcernIt(t *testing.T) {
	s := sound("gw-2", noon())
	s.Impact = &pushdapi.Impact{Incidents: []pushdapi.Incident{{Code: "dropping", Message: "elsewhere", Severity: "critical", Nodes: []string{"gw-1"}},
		{Code: "clients_gone", Message: "everywhere", Severity: "warning", Since: noon().Add(-time.Hour)}}}
	new(Monitor).Check(s)
	if p := s.Problems; len(p) != 1 || p[0].Severity != "warning" || p[0].Component != Clients || noon().Sub(p[0].Since) != time.Hour {
		t.Errorf("%+v", p)
	}
}

func TestCausesNameKnownCodes(t *testing.T) {
	for _, c := range causals() {
		for _, code := range append(c.effects, c.code) {
			if ruleOf(Rules(), code) == nil {
				t.Errorf("%s: no rule has the code %s", c.code, code)
			}
		}
	}
}

func TestDeliverySaysThatOneSlowClientIsLeftOut(t *testing.T) {
	v := soundFleet(1)
	v.Nodes[0].Stats.Service = &pushdapi.Service{Users: 50, Unserved: 1, Lost: pushdapi.Windows{S100: 15}}
	if got := sumDelivery(v); !strings.Contains(got, "1,500 lost messages in 100 s; the verdict leaves out 1 unserved user") {
		t.Errorf("got %q", got)
	}
}

func TestCheckSummaryNamesTheTestLogins(t *testing.T) {
	v := soundFleet(3)
	withIncidents(v)
	for _, s := range v.answered() {
		s.Clients = []string{"192.0.2.1:7400"}
		s.Impact.TestLogins = map[string]bool{"a.example": true, "b.example": false}
	}
	if got := sumChecks(v); !strings.HasSuffix(got, "; the last test login failed at b.example; a test login passed at a.example") {
		t.Errorf("got %q", got)
	}
}

func TestFleetIsNotHealthyUntilItsUsersHaveReturned(t *testing.T) {
	f := func(users int64, uptime time.Duration, want string) {
		t.Helper()
		v := soundFleet(3)
		withIncidents(v)
		for _, s := range v.answered() {
			s.UptimeSeconds, s.Service = uptime.Seconds(), &pushdapi.Service{Users: users}
			s.Impact.UsualUsers, s.Impact.Activity = 633, []pushdapi.Activity{{At: s.At}, {At: s.At.Add(-10 * time.Minute)}}
		}
		if r := Judge(v); !strings.HasPrefix(r.State+" "+strings.Join(r.Unseen, ""), want) {
			t.Errorf("with %d users on each node after %v: %s %q", users, uptime, r.State, r.Unseen)
		}
	}
	f(30, time.Minute, "unknown 543 of the usual 633 users")
	f(200, time.Minute, "ok")
	f(30, time.Hour, "ok") // an event has ended
}

func TestSmallFleetIsNotHealthyRightAfterItsRestart(t *testing.T) {
	v := soundFleet(3)
	withIncidents(v)
	for _, s := range v.answered() {
		s.UptimeSeconds, s.Service = 1, nil
		s.Impact.UsualUsers, s.Impact.Activity = 30, []pushdapi.Activity{{At: s.At.Add(-20 * time.Second)}, {At: s.At.Add(-50 * time.Second)}}
	}
	if r := Judge(v); r.State != StateUnknown || !strings.HasPrefix(r.Unseen[0], "30 of the usual 30 users") {
		t.Errorf("got %s %q", r.State, r.Unseen)
	}
}

func TestAdviceFitsAFleetWithoutNodes(t *testing.T) {
	for down, want := range map[int]string{2: "must use other nodes", 3: "no node is left"} {
		v := soundFleet(3)
		for i := range down {
			v.Nodes[i].Stats, v.Nodes[i].Alive, v.Nodes[i].Err = nil, false, "connection refused"
		}
		if got := nodesDown(v); len(got) != 1 || !strings.Contains(got[0].Message, want) {
			t.Errorf("with %d nodes down: %+v", down, got)
		}
	}
}

func TestCauseForAPageHasNoChangingFigures(t *testing.T) {
	late := pushdapi.Incident{Code: "delivery_slow", Evidence: "messages wait (3/s)", Cause: "messages wait", Symptom: true}
	s := &pushdapi.Stats{Node: "gw-1", Impact: &pushdapi.Impact{Incidents: []pushdapi.Incident{late}}}
	first := ImpactsOn(s)[0].Cause
	s.Problems = []pushdapi.Problem{{Code: "cpu_throttled", Summary: "cpu throttled", Message: "for 83 % of the time"}}
	if second := ImpactsOn(s)[0].Cause; first != "messages wait" || second != "gw-1: cpu throttled" {
		t.Errorf("got %q, and then %q", first, second)
	}
}
