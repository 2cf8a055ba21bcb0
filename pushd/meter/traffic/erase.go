package traffic

import (
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Erase removes a user from the rankings.
func (m *Meter) Erase(erased func(user string) bool) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, of := range []string{pushdapi.TrafficUsers, pushdapi.TrafficUserCloses, pushdapi.TrafficUserReports} {
		if r := m.rankings[of]; r != nil {
			for b := range r {
				for i := range r[b] {
					if erased(string(r[b][i].name)) {
						r[b][i] = tracked{}
					}
				}
			}
		}
	}
}
