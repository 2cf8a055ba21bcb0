package capacity

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/guard"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// A step misses every goal beyond these limits.
const (
	memoryFull = 0.98 // of the limit, shortly before the kernel kills the shadow
	refusedMax = 1.0  // percent
	skippedMax = 1.0  // percent
	loginMax   = 2.0  // seconds, unless the goal names login.p99; a node serves connected clients first
)

// ParseGoal reads a condition on latency.p50, latency.p99, latency.p999, login.p99 and drops. It adds a limit for drops if
// there is none, because a node could otherwise meet the goal by dropping its late messages.
func ParseGoal(text string) (*guard.Expr, error) {
	goal, err := guard.Parse(text)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(new(Step).metrics()))
	for _, name := range goal.Names() {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("unknown metric %q: use one of %s", name, strings.Join(names, ", "))
		}
	}
	if err := goal.CheckUnits(goalDimension); err != nil {
		return nil, err
	}
	if slices.Contains(goal.Names(), "drops") {
		return goal, nil
	}
	return guard.Parse("(" + text + ") && drops < 0.1%")
}

func goalDimension(name string) quantity.Dimension {
	if name == "drops" {
		return quantity.Percent
	}
	return quantity.Time
}

func (s *Step) metrics() map[string]float64 {
	return map[string]float64{"latency.p50": s.P50, "latency.p99": s.P99, "latency.p999": s.P999, "login.p99": s.LoginP99, "drops": s.DropPercent}
}

// missed says how a step misses the goal, or returns "".
func missed(s *Step, goal *guard.Expr) string {
	outcome := goal.Eval(s.metrics())
	switch {
	case s.Failure != "":
		return s.Failure
	case s.Generator.Full || s.Generator.SkippedPercent > skippedMax:
		return "the load was not reached"
	case s.memoryShare() >= memoryFull:
		return "memory is nearly full"
	case s.RefusedPercent > refusedMax:
		return units.Percent(s.RefusedPercent) + " of the connections failed"
	case !outcome.Holds:
		return outcome.Figures
	case s.LoginP99 > loginMax && !slices.Contains(goal.Names(), "login.p99"):
		return "logins took up to " + units.Seconds(s.LoginP99)
	case s.Timed == 0:
		return "no message arrived"
	}
	return ""
}
