package traffic

import (
	"hash/maphash"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Erase removes a user from the rankings.
func (m *Meter) Erase(user string) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, of := range []string{pushdapi.TrafficUsers, pushdapi.TrafficUserCloses} {
		if r := m.rankings[of]; r != nil {
			bucket := &r[maphash.String(m.seed, user)%buckets]
			for i := range bucket {
				if string(bucket[i].name) == user {
					bucket[i] = tracked{}
				}
			}
		}
	}
}
