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
