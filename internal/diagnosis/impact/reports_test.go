package impact

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
)

func TestReportsCountOnlyWhileTheirUsersStayOut(t *testing.T) {
	r, quiet := newReplay(), nodeWith("gw-1", 140, 140).with(key{Kind: pushdapi.RequestConnect}, 5, 0)
	quiet.Attempts = lockout.Report{}
	var reports, logins []lockout.Attempt
	for user := range uint32(60) {
		reports = append(reports, lockout.Attempt{User: user + 1, Kind: pushdapi.ReportedToken, Reason: "timeout"})
		logins = append(logins, lockout.Attempt{User: user + 1, Confirmed: true})
	}
	reporting, returning := quiet.with(key{Kind: pushdapi.ReportedToken, Reason: "timeout"}, 60, 60), nodeWith("gw-1", 200, 200).with(key{Kind: pushdapi.RequestConnect}, 60, 0)
	reporting.Attempts, returning.Attempts = lockout.Report{"": {All: reports}}, lockout.Report{"": {All: logins}}
	r.expect(t, 20, none, returning)
	for range 5 {
		r.expect(t, 2, none, reporting)
		r.expect(t, 12, none, returning)
	}
	r.expect(t, 1, none, reporting)
	got := r.expect(t, 2, `^critical client_token: about 60 of 200 users get no token: .* stage token`, quiet)
	if got.LockedOut != 60 || got.Reported[pushdapi.StageToken] != 60 {
		t.Errorf("got %+v", got)
	}
	r.restart(t)
	r.expect(t, 18, `client_token`, quiet)
	r.expect(t, 4, none, returning)
}

func TestFailingHandlersAreAnIncident(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 100, 100)
	failing := key{Kind: pushdapi.ReportedHandler, Reason: "error"}
	r.expect(t, 20, none, base.with(failing, 1, 2))
	r.expect(t, 1, `^critical client_handler: about 30 of 100 users`, base.with(failing, 30, 30))
	r.expect(t, 3, `client_handler`, base.with(failing, 0, 30))
	r.expect(t, 1, none, base)
}

func TestForgedReportsRaiseOnlyANoticeAndStopNoRollout(t *testing.T) {
	forged := nodeWith("gw-1", 100, 100)
	for _, stage := range pushdapi.ReportStages() {
		forged = forged.with(key{Kind: pushdapi.RequestUnverified, Part: stage, Reason: "error"}, 5000, 5000)
	}
	got := newReplay().expect(t, 30, none, forged)
	if !strings.Contains(describe(got.Notices), "clients_unverified") || got.LockedOut != 0 {
		t.Errorf("got %+v", got)
	}
	for _, h := range Harms(&pushdapi.Stats{Series: forged.Series, Impact: got, Service: &pushdapi.Service{Users: 100}}) {
		if h.Part > 0 {
			t.Errorf("a rollout sees %+v", h)
		}
	}
}

func TestRolloutsSeeEachNodesPartOfTheReports(t *testing.T) {
	s := &pushdapi.Stats{Service: &pushdapi.Service{Users: 90}, Impact: &pushdapi.Impact{Nodes: 3, Reported: map[string]int64{pushdapi.StageConnect: 30}}}
	if got := sameHarm(Harms(s), &keeperapi.Harm{Kind: keeperapi.HarmReported}); got.Part != 10 || got.Of != 100 {
		t.Errorf("got %+v", got)
	}
}

func TestLateBackEndIsAnIncident(t *testing.T) {
	base := nodeWith("gw-1", 100, 100).with(key{Kind: pushdapi.RequestPublish, Part: "shop"}, 50, 0)
	newReplay().expect(t, 4, `^critical backend_late: 100 % of the messages of the token shop`, base.with(key{Kind: pushdapi.RequestLatePublish, Part: "shop", Reason: "event_time"}, 50, 0))
}

func TestSlowHandlersAreAnIncidentOnceThatLasts(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 100, 100)
	slow := key{Kind: pushdapi.RequestUnhandled, Reason: "timeout"}
	r.expect(t, 20, none, base)
	r.expect(t, 1, none, base.with(slow, 100, 100)) // one slow response of the back end
	r.expect(t, 5, none, base.with(slow, 0, 100))
	r.expect(t, 4, `^critical handlers_slow: about 30 of 100 users`, base.with(slow, 30, 30))
}

func TestIncidentStaysCriticalUntilItEnds(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 100, 100)
	failing := key{Kind: pushdapi.ReportedHandler, Reason: "error"}
	r.expect(t, 20, `^warning`, base.with(failing, 24, 24))
	r.expect(t, 1, `^critical`, base.with(failing, 26, 26))
	r.restart(t)
	if got := r.expect(t, 20, `^critical client_handler: about 24 of`, base.with(failing, 24, 24)).Incidents[0]; got.Peak != 0.26 || strings.ContainsAny(got.Cause, "0123456789") {
		t.Errorf("got %+v", got)
	}
	r.expect(t, 5, none, base)
	r.expect(t, 1, `^warning`, base.with(failing, 24, 24))
}

func TestForeignTokensCountOnlyAsFarAsUsersAreMissing(t *testing.T) {
	f := func(connected, known uint32, want string) {
		t.Helper()
		r := newReplay()
		r.expect(t, 30, none, nodeWith("gw-1", 200, 200))
		refusing := nodeWith("gw-1", connected, connected).with(key{Kind: pushdapi.RequestConnect, Reason: "signature"}, 60, known).
			with(key{Kind: pushdapi.RequestUnverified, Part: pushdapi.StageLogin, Reason: "signature"}, 60, 60)
		if got := r.expect(t, 6, want, refusing); !strings.Contains(describe(got.Notices), "another installation") {
			t.Errorf("got the notices %q", describe(got.Notices))
		}
		for _, h := range Harms(&pushdapi.Stats{Series: refusing.Series, Service: &pushdapi.Service{Users: int64(connected)}}) {
			if h.Part > float64(known) {
				t.Errorf("a rollout sees %+v", h)
			}
		}
	}
	f(200, 0, none)
	f(200, 1, none)
	f(100, 0, none) // an event ends
	f(140, 5, `^critical connects_refused: about (5\d|60) of`)
	f(80, 50, `^critical connects_refused: about (5\d|6\d) of`) // the same users, on other nodes
}

func TestSamplesThroughReportURL(t *testing.T) {
	sampling := func(arrived uint32) node {
		n := nodeWith("gw-1", 1000, 1000).with(key{Kind: pushdapi.RequestSample, Part: pushdapi.SampleOffered}, 100, 0).
			with(key{Kind: pushdapi.RequestSample, Part: pushdapi.SampleAsked}, 10, 0).with(key{Kind: pushdapi.RequestSample, Part: pushdapi.SampleArrived}, arrived, 0)
		n.Attempts = lockout.Report{}
		return n
	}
	reporting := func(kind, reason string, users uint32) node {
		n := sampling(10).with(key{Kind: kind, Reason: reason}, users, users)
		var all []lockout.Attempt
		for user := range users {
			all = append(all, lockout.Attempt{User: user + 1, Kind: kind, Reason: reason})
		}
		n.Attempts = lockout.Report{"": {All: all}}
		return n
	}
	r := newReplay()
	for _, step := range []struct {
		arrived uint32
		missing bool
	}{{9, false}, {0, true}, {10, false}} {
		if got := describe(r.expect(t, 10, none, sampling(step.arrived)).Notices); strings.Contains(got, "reports_missing") != step.missing {
			t.Errorf("with %d of 10 samples: got the notices %q", step.arrived, got)
		}
	}
	newReplay().expect(t, 12, `client_misdirected: about 200 of .*"wrong_user"`, reporting(pushdapi.ReportedMisdirected, pushdapi.WrongUser, 20))
	newReplay().expect(t, 12, `client_token: about 100 of .* confirmed about 1,200 logins`, reporting(pushdapi.ReportedToken, "timeout", 100))
}

// gw-1 takes the reports of the logins on gw-2, and stops before it is read.
func TestRestartLosesNoSamples(t *testing.T) {
	r, first, second := newReplay(), nodeWith("gw-1", 20, 20), nodeWith("gw-2", 20, 20)
	r.expect(t, 20, none, first, second)
	r.expect(t, 1, none, second.with(key{Kind: pushdapi.RequestSample, Part: pushdapi.SampleAsked}, 20, 0))
	for _, nodes := range [][]node{{second}, {first, second}, {first, second}} {
		if got := describe(r.expect(t, 1, none, nodes...).Notices); got != "" {
			t.Errorf("got the notices %q", got)
		}
	}
}

func TestFailuresAreDescribedByWhatFails(t *testing.T) {
	base := nodeWith("gw-1", 30, 30)
	got := describe(newReplay().expect(t, 6, none, base.with(key{Kind: pushdapi.RequestUnverified, Part: pushdapi.StageToken, Reason: "error"}, 6, 30)).Notices)
	if !strings.Contains(got, `users may be unserved: no token or back end vouches for their names, and their attempts fail at the stage token with the reason "error"`) {
		t.Errorf("got the notices %q", got)
	}
	newReplay().expect(t, 6, `users cannot renew their tokens`, base.with(key{Kind: pushdapi.RequestCommand, Reason: "login"}, 30, 30))
	newReplay().expect(t, 6, `users cannot send messages or commands`, base.with(key{Kind: pushdapi.RequestCommand, Reason: "rate"}, 30, 30))
}
