package routing

import (
	"cmp"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// passing prepares for the end of the process. Its own logs have standbys already, so it only waits for the last offers.
// But it may be the only holder of a log that has ended, or whose gateway has. It offers those like its own.
type passing struct {
	*peers
	standbys *standbys
	gateway  *gateway
	requests *requests
}

const (
	passedPerRound  = 2048 // so that the links and the standbys' queues stay short
	failedRoundsMax = 3
)

// begin returns a function that does the next step. A round ends when every standby has answered a fence.
func (ps *passing) begin() (done func() bool) {
	names := ps.orphans()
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
			names = names[sent:]
			if len(names) == 0 {
				return true
			}
		}
		begun, sent = true, min(len(names), passedPerRound)
		for _, name := range names[:sent] {
			ps.standbys.beginEntry(offerPass, name)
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

// orphans returns the names with a copy that no gateway will offer again. Those that have ended last come first,
// because their clients are the most likely to return.
func (ps *passing) orphans() (names []partition.Name) {
	members := map[uint32]bool{}
	for _, p := range ps.sorted {
		members[hashEpoch(p.Epoch)] = ps.live.has(p.slot)
	}
	var orphans []heldCopy
	for _, copies := range ps.gateway.held.copies.values {
		for _, c := range copies {
			again := len(orphans) > 0 && orphans[len(orphans)-1].name == c.name
			if !again && (c.state == copyEnded || c.state == copyAbandoned && !members[c.gateway]) {
				orphans = append(orphans, c)
			}
		}
	}
	slices.SortStableFunc(orphans, func(a, b heldCopy) int { return cmp.Compare(b.endedAt, a.endedAt) })
	for _, c := range orphans {
		names = append(names, c.name)
	}
	return names
}
