package nodes

import (
	"maps"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// settledAfter is longer than the nodes need to find a leader. Until then, they are only returning together.
const settledAfter = 10 * time.Second

// returns tells a node whose absence other nodes have seen from a node that lost the keepers together with all others.
type returns struct {
	admittedAt map[string]time.Time // of the listed nodes
	served     bool                 // a settled node has had this leader's list
	unnoticed  map[string]bool      // nodes that were dropped since a settled node last had a session
	epochs     map[string]string    // of the listed and the dropped nodes
	lastStart  keeperapi.Time       // see keeperapi.Peers
}

func newReturns() returns {
	return returns{admittedAt: map[string]time.Time{}, unnoticed: map[string]bool{}, epochs: map[string]string{}}
}

// noteRun looks for a start. A former member that this leader has not met may only have changed leaders.
func (r *returns) noteRun(id, epoch string, wasMember bool, now time.Time) {
	earlier, met := r.epochs[id]
	if met && earlier != epoch || !met && !wasMember {
		r.lastStart = max(r.lastStart+1, keeperapi.Time(now.UnixMilli()))
	}
	if len(r.epochs) >= 2*keeperapi.PeersMax {
		maps.DeleteFunc(r.epochs, func(id, _ string) bool { return r.admittedAt[id].IsZero() })
	}
	r.epochs[id] = epoch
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
	if now.Sub(time.UnixMilli(int64(r.lastStart))) <= settledAfter { // that node need not wait for the dropped nodes
		clear(r.unnoticed)
	}
	for id, at := range r.admittedAt {
		if hasSession[id] && now.Sub(at) > settledAfter {
			r.served = true
			clear(r.unnoticed)
			return
		}
	}
}
