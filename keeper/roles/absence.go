package roles

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// GatewayAbsenceMax is how long a gateway stays in the fleet without a running node.
const GatewayAbsenceMax = 5 * time.Minute

// Absences has the time at which the leader first missed each gateway.
type Absences map[string]time.Time

// Update notes which gateways have no running node, and returns those that are to be retired.
func (a Absences) Update(f *Fleet, now time.Time) (overdue []string) {
	absent := func(name string) bool { return f.States[name] == keeperapi.HostGateway && !f.runs(name) }
	maps.DeleteFunc(a, func(name string, _ time.Time) bool { return !absent(name) })
	for name := range f.States {
		if f.Partial || !absent(name) {
			continue
		}
		a[name] = cmp.Or(a[name], now)
		if now.Sub(a[name]) >= GatewayAbsenceMax {
			overdue = append(overdue, name)
		}
	}
	slices.Sort(overdue)
	return overdue
}
