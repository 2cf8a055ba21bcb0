package roles

import (
	"maps"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// restFor is a little longer than JetStream refuses a server that it has removed.
const restFor = 5*time.Minute + 15*time.Second

// Holders has the time at which a keeper last saw each node in the record of the stores.
type Holders map[string]time.Time

// Update returns the nodes that have lost their replica too recently to start another.
func (h Holders) Update(record *keeperapi.Stores, now time.Time) (resting map[string]bool) {
	maps.DeleteFunc(h, func(_ string, seen time.Time) bool { return now.Sub(seen) > restFor })
	resting = map[string]bool{}
	for name := range h {
		resting[name] = true
	}
	for name := range record.Nodes() {
		h[name] = now
		delete(resting, name)
	}
	return resting
}
