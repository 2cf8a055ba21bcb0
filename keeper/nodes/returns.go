package nodes

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// settledAfter is longer than the nodes need to find a leader. Until then, they are only returning together.
const settledAfter = 10 * time.Second

// returns tells a node whose absence other nodes have seen from a node that lost the keepers together with all others.
type returns struct {
	admittedAt map[string]time.Time // of the listed nodes
	served     bool                 // a settled node has had this leader's list
	unnoticed  map[string]bool      // nodes that were dropped since a settled node last had a session
}

func newReturns() returns {
	return returns{admittedAt: map[string]time.Time{}, unnoticed: map[string]bool{}}
}

// admit returns the value for keeperapi.Peer.Returned.
func (r *returns) admit(id string, wasMember bool, now time.Time) keeperapi.Time {
	r.admittedAt[id] = now
	if !wasMember || !r.served || r.unnoticed[id] {
		return 0
	}
	return keeperapi.Time(now.UnixMilli())
}

func (r *returns) drop(id string) {
	delete(r.admittedAt, id)
	if len(r.unnoticed) < keeperapi.PeersMax {
		r.unnoticed[id] = true
	}
}

func (r *returns) observe(hasSession map[string]bool, now time.Time) {
	for id, at := range r.admittedAt {
		if hasSession[id] && now.Sub(at) > settledAfter {
			r.served = true
			clear(r.unnoticed)
			return
		}
	}
}
