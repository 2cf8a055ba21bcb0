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
		logins = append(logins, lockout.Attempt{User: user + 1})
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

func TestLateBackEndIsAnIncidentAndAWrongClockANotice(t *testing.T) {
	base := nodeWith("gw-1", 100, 100).with(key{Kind: pushdapi.RequestPublish, Part: "shop"}, 50, 0)
	newReplay().expect(t, 4, `^critical backend_late: 100 % of the messages of the token shop`, base.with(key{Kind: pushdapi.RequestLatePublish, Part: "shop", Reason: "event_time"}, 50, 0))
	got := newReplay().expect(t, 30, none, base.with(key{Kind: pushdapi.RequestClock, Part: "shop", Reason: "ahead"}, 50, 0))
	if !strings.Contains(describe(got.Notices), "clock seems wrong") {
		t.Errorf("got the notices %q", describe(got.Notices))
	}
}
