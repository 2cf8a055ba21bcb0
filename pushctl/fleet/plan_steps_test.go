package fleet

import (
	"slices"
	"testing"
)

func TestPlanAcceptsPrintedPercentages(t *testing.T) {
	steps := planSteps("1, 5\u00a0%,50 %,all")
	if !slices.Equal(steps, []string{"1", "5%", "50%", "all"}) || checkPlan(steps) != nil {
		t.Errorf("got %q and %v", steps, checkPlan(steps))
	}
	if checkPlan(planSteps("1 5 %,all")) == nil {
		t.Error("two steps without a comma were accepted")
	}
}
