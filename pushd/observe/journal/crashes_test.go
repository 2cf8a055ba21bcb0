package journal

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

func TestOnlyNewOOMKillsExplainCrashes(t *testing.T) {
	f := func(want int64, kills ...int64) {
		t.Helper()
		events := []timeline.Event{{Text: "started"}}
		for _, n := range kills {
			events = append(events, timeline.Event{Detail: describeCrash(n)})
		}
		if crashes, got := countCrashes(events); crashes != len(kills) || got != want {
			t.Errorf("%v: %d crashes, %d with an OOM kill", kills, crashes, got)
		}
	}
	f(0, 0, 0, 0)
	f(0, 7, 7, 7)
	f(2, 7, 8, 10)
	f(0, 7, 0) // a reboot
}
