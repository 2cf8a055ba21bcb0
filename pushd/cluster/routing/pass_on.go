package routing

import (
	"slices"
)

// passing prepares for the end of the process. Its own logs have standbys already, so it only waits for the last offers.
// But it may be the only holder of a log that is idle, or whose gateway has failed. It offers those like its own.
type passing struct {
	*peers
	standbys *standbys
	requests *requests
}

const (
	passedPerRound  = 2048 // so that the links and the standbys' queues stay short
	failedRoundsMax = 3
)

// begin returns a function that does the next step. A round ends when every standby has answered a fence.
func (ps *passing) begin(orphans []Offer) (done func() bool) {
	var sent, waiting, failures int
	var begun, failed bool
	return func() bool {
		if waiting > 0 {
			return false
		}
		if failed {
			failures++
			begun, failed = false, false
		}
		if failures >= failedRoundsMax {
			return true
		}
		if !ps.standbys.steady() {
			begun = false
			return false
		}
		if begun {
			orphans = orphans[sent:]
			if len(orphans) == 0 {
				return true
			}
		}
		begun, sent = true, min(len(orphans), passedPerRound)
		for _, o := range orphans[:sent] {
			ps.standbys.offer(o)
		}
		for _, p := range ps.sorted {
			if ps.live.has(p.slot) && slices.Contains(ps.standbys.byPartition, p) {
				waiting++
				ps.sendFence(p, func(a *Answer) {
					waiting--
					failed = failed || a == nil || a.result(0) != recallExact
				})
			}
		}
		return false
	}
}

func (ps *passing) sendFence(p *peer, done func(*Answer)) {
	ps.standbys.sendOffers(p)
	w := writer{kindFence}
	w.uint(ps.requests.ask(p, nil, done))
	ps.send(p, w, true)
}
