package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

func TestScreensShowCurrentKnobNames(t *testing.T) {
	const text, want = "inbox.items_max=6000, publish.inbox_wait, my.inbox.items_max", "loop.queue_items_max=6000, publish.queue_wait, my.inbox.items_max"
	problem := pushdapi.Problem{Message: text}
	events := &timeline.Report{Events: []timeline.Entry{{Event: timeline.Event{Text: text}, Sources: []string{"k1"}}}}
	for screen, lines := range map[string][]string{
		"stats":         {ProblemAdvice(&problem)},
		"status":        Status(&health.Report{Problems: []health.Finding{{Problem: problem}}}, false, Style{}),
		"settings":      statusDifferences([]health.Difference{{Setting: text, Nodes: map[string][]string{"1": {"gw-1"}}}}, Style{}),
		"timeline":      Timeline(events, false, Style{}),
		"wide timeline": Timeline(events, true, Style{}),
	} {
		if got := strings.Join(strings.Fields(strings.Join(lines, " ")), " "); !strings.Contains(got, want) {
			t.Errorf("%s: %s", screen, got)
		}
	}
}
