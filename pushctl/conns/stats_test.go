package conns

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func TestStatsOfAFleetFitOneScreen(t *testing.T) {
	f := func(nodes, troubled int, want ...string) {
		t.Helper()
		a := &app.Answers[nodeStats]{Asked: nodes}
		var all []*pushdapi.Stats
		for i := range nodes {
			s := &pushdapi.Stats{Node: fmt.Sprint("gw-", i+1), Checked: true, ClosedBy: map[string]uint64{"gone": 1}, DroppedBy: map[string]uint64{"ttl": 1}}
			s.Connections.Total = 10
			if i >= nodes-troubled {
				s.Problems = []pushdapi.Problem{{Severity: pushdapi.SeverityCritical, Summary: "stands still", Message: strings.Repeat("stalled ", 12)}}
			}
			a.Vals, all = append(a.Vals, nodeStats{Stats: s}), append(all, s)
		}
		lines := statsLines(&app.Options{Env: app.Blank(), Format: "table"}, a, all)
		screen := strings.Join(lines, "\n")
		if len(lines) > 23 || !strings.HasPrefix(screen, "fleet") {
			t.Errorf("%d lines:\n%s", len(lines), screen)
		}
		for _, line := range lines {
			if table.Width(line) > table.Columns {
				t.Errorf("too wide: %s", line)
			}
		}
		for _, text := range want {
			if !strings.Contains(screen, text) {
				t.Errorf("want %q in:\n%s", text, screen)
			}
		}
	}
	f(3, 0, "\ngw-1 ", "\ngw-3 ")
	f(100, 1, "1,000", "\ngw-100  stands still", "more nodes", "gw-100: stalled")
	f(100, 50, "more nodes", "more findings")
}
