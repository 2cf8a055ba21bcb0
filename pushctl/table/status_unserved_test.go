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
	r := &health.Report{State: health.StateOK, Service: &pushdapi.Service{Users: 40, Measured: 10, Handled: pushdapi.Windows{S1: 0.014, S10: 0.012, S100: 0.011}},
		Activity: []pushdapi.Activity{{At: now, Users: 40, Logins: 1, Deliveries: 11}, {At: now.Add(-630 * time.Second), Users: 633, Logins: 4, Deliveries: 200}}}
	screen := strings.Join(strings.Fields(strings.Join(Status(r, false, Style{}), " ")), " ")
	for _, want := range []string{"handled 14 ms, 12 ms and 11 ms after the publish", "measured for 25 % of the users", "traffic now 10 min ago users 40 633 logins 1/s 4/s deliveries 11/s 200/s"} {
		if !strings.Contains(screen, want) {
			t.Errorf("no %q in %s", want, screen)
		}
	}
}
