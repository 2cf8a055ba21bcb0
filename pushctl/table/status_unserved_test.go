package table

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

func TestStatusIsNotHealthyWhileMostUsersAreUnserved(t *testing.T) {
	for unserved, want := range map[int64]string{2: "healthy", 38: "users unserved, no incident yet"} {
		r := &health.Report{State: health.StateOK, Service: &pushdapi.Service{Users: 40, Unserved: unserved}}
		if head := Status(r, false, Style{})[0]; !strings.HasSuffix(head, want) {
			t.Errorf("with %d of 40 users: %s", unserved, head)
		}
	}
}

func TestStatusSaysWhoseViewWasChecked(t *testing.T) {
	for reporting, want := range map[int64]string{0: "nodes' view only: healthy", 10: "the clients of 25 % report", 40: "  healthy"} {
		r := &health.Report{State: health.StateOK, Service: &pushdapi.Service{Users: 40, Reporting: reporting}}
		if screen := strings.Join(Status(r, false, Style{}), "\n"); !strings.Contains(screen, want) {
			t.Errorf("with %d of 40 users:\n%s", reporting, screen)
		}
	}
}

func TestUserShowsTheLatestReport(t *testing.T) {
	old, latest := &pushdapi.Report{Stage: "connect", AgoSeconds: 90}, &pushdapi.Report{Stage: "token", Reason: "timeout", Client: "shop/4", AgoSeconds: 5}
	w := Gather("ann", []*pushdapi.UserInfo{{Node: "a", Report: old, Elsewhere: []pushdapi.UserInfo{{Node: "b", Report: latest}}}})
	if screen := strings.Join(User(w, time.Time{}, false, Style{}), "\n"); !strings.Contains(screen, "shop/4 reported a failure") || !strings.Contains(screen, "stage token") {
		t.Error(screen)
	}
}

func TestStatusIsNotHealthyWhileDeliveriesFail(t *testing.T) {
	rate := health.SuccessRate{Request: pushdapi.RequestDeliver, Rate: pushdapi.Windows{S1: 100, S10: 100, S100: 100}, RefusedRate: pushdapi.Windows{S100: 38}}
	if head := Status(&health.Report{State: health.StateOK, SuccessRates: []health.SuccessRate{rate}}, false, Style{})[0]; !strings.HasSuffix(head, "62 % delivered, no incident") {
		t.Error(head)
	}
}

func TestStatusShowsHandlingAndEarlierTraffic(t *testing.T) {
	now := time.Now()
	r := &health.Report{State: health.StateOK, Service: &pushdapi.Service{Users: 40, Measured: 40, Owed: pushdapi.Windows{S100: 8}, Receipted: pushdapi.Windows{S100: 2},
		Handled: pushdapi.Windows{S1: 0.014, S10: 0.012, S100: 0.011}},
		Activity: []pushdapi.Activity{{At: now, Users: 40, Logins: 1, Deliveries: 11}, {At: now.Add(-630 * time.Second), Users: 633, Logins: 4, Deliveries: 200}}}
	screen := strings.Join(strings.Fields(strings.Join(Status(r, false, Style{}), " ")), " ")
	for _, want := range []string{"handled 14 ms, 12 ms and 11 ms after the publish", "receipts cover 25 % of the messages", "traffic now 10 min ago users 40 633 logins 1/s 4/s deliveries 11/s 200/s"} {
		if !strings.Contains(screen, want) {
			t.Errorf("no %q in %s", want, screen)
		}
	}
}

func TestStatusClaimsOnlyWhatWasCounted(t *testing.T) {
	f := func(r health.Report, want, unwanted string) {
		t.Helper()
		if screen := strings.Join(strings.Fields(strings.Join(statusUsers(&r), " ")), " "); !strings.Contains(screen, want) || strings.Contains(screen, unwanted) {
			t.Errorf("want %q without %q: %s", want, unwanted, screen)
		}
	}
	s := &pushdapi.Service{Users: 20, Measured: 20}
	f(health.Report{Service: s}, "20 served, 0 unserved, 0 silent handled not measured yet", "100 %")
	f(health.Report{Service: &pushdapi.Service{}, LockedOut: 30}, "30 locked out", "receipts")
	frozen := []health.Component{{Name: health.Nodes, State: pushdapi.SeverityCritical}}
	f(health.Report{Service: s, UsualUsers: 30, Components: frozen}, "20 connected (usually 30), an unknown number unserved", " served")
	refused := []health.Impact{{Effects: []pushdapi.Incident{{Code: "publishes_refused"}}}}
	f(health.Report{Service: s, Impacts: refused}, "20 connected, an unknown number unserved", " served")
	f(health.Report{Service: &pushdapi.Service{Users: 20, Unserved: 5}, Unseen: []string{"gw-2"}}, "at least 5 unserved (25 %)", " served")
}
