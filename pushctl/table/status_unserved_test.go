package table

import (
	"strings"
	"testing"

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
