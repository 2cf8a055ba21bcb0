package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestStatsTellOfEvents(t *testing.T) {
	got := strings.Join(statsEvents("events", &pushdapi.Events{Queued: 1200, Failing: "it answers 500", Busy: 3,
		DroppedBy: map[string]uint64{"full": 7}}), "\n")
	for _, want := range []string{"events", "1,200", "it answers 500", "full 7, busy 3"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}
