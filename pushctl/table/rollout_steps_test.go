package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestComparisonOfAStepIsNeverCut(t *testing.T) {
	const figures = "unserved 26.1 %, other nodes 0.1 %"
	lines := RolloutSteps(&keeperapi.Rollout{Steps: []string{"1"}}, []Step{{Figures: figures, State: "broke"}}, false, Style{})
	if len(lines) != 2 || Width(lines[0]) > Columns || strings.TrimSpace(lines[1]) != figures {
		t.Errorf("got %q", lines)
	}
}
