package view

import "time"

// Isolation is a reason for which a node should get no new clients.
type Isolation uint8

// The values of Isolation.
const (
	NotIsolated Isolation = iota
	Unlinked              // the keepers say that other nodes reach each other, but this node reaches none
	NoNetwork             // the keepers and several nodes have fallen silent together
	NoMember              // this gateway reaches only other gateways, and the keepers do not say that there is nobody else
)

const (
	isolatedAfter = 30 * time.Second // longer than a dead node stays in the keepers' list
	suddenWithin  = 5 * time.Second  // the time that a node needs to notice the failure of all its links
)

// readiness tells a node that has lost its network from the last survivor of a fleet. Neither reaches a
// node or a keeper. But the survivor has seen the nodes fail one by one, or their hosts refuse connections.
type readiness struct {
	severalAt time.Duration // when at least two links last worked
	sudden    bool          // the last links have failed together
	reason    Isolation
	since     time.Duration
}

// CheckIsolation must be called about once a second. linked says that the node reaches a member, or the
// external NATS that carries its links. onGateway says that its host is in the state keeperapi.HostGateway.
func (v *View) CheckIsolation(linked, onGateway bool) Isolation {
	r, now := &v.ready, v.c.Now()
	reachable, _ := v.Members()
	if len(reachable) >= 2 {
		r.severalAt = now
	}
	if len(reachable) > 0 {
		r.sudden = now-r.severalAt < suddenWithin
	}
	silent, othersLinked := 0, false
	for name, n := range v.nodes {
		if n.droppedAt == 0 && !n.refused && !v.Left(name) {
			silent++
		}
		othersLinked = othersLinked || n.droppedAt == 0 && n.Linked
	}
	reason := NotIsolated
	switch {
	case onGateway && !v.isVouchedFor():
		reason = NoMember
	case linked:
	case v.HasKeepers() && othersLinked:
		reason = Unlinked
	case !v.HasKeepers() && r.sudden && silent >= 2:
		reason = NoNetwork
	}
	if reason != r.reason {
		r.reason, r.since = reason, now
	}
	if now-r.since < isolatedAfter {
		return NotIsolated
	}
	return reason
}

// isVouchedFor reports whether this node reaches a node that is not a gateway, or the keepers say that none runs. Gateways
// can be many, so a part of them must not take itself for the fleet.
func (v *View) isVouchedFor() bool {
	anyListed := false
	for name, n := range v.nodes {
		if !n.Gateway && v.Reaches(name) {
			return true
		}
		anyListed = anyListed || !n.Gateway && n.listed
	}
	return v.HasKeepers() && !anyListed
}

// CutOff reports whether the nodes that have fallen silent are a majority of the fleet. Unlike CheckIsolation, it does
// not wait, so it can also be true for a node that has survived a power failure of the others.
func (v *View) CutOff() bool {
	responding, silent := v.Running()
	return len(silent) > 1+len(responding)
}

// Running returns the members that may be running, by whether they respond in time.
func (v *View) Running() (responding, silent []string) {
	for _, m := range v.members {
		switch n := v.nodes[m.name]; {
		case m.left || n != nil && n.refused:
		case m.Unresponsive():
			silent = append(silent, m.name)
		default:
			responding = append(responding, m.name)
		}
	}
	return responding, silent
}
