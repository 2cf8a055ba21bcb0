package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// pacing collects changes of membership. After each change, every node exchanges records with every
// other node, so a large fleet that grows quickly would otherwise do little else. The loss of an
// owner is never delayed.
type pacing struct {
	changedAt  time.Duration // the last change that may move partitions
	staleSince time.Duration // the first such change that is not applied yet
	listAt     time.Duration // the last change of the member list
	statusAt   time.Duration // when all members were last sent this node's status
	statusDue  bool

	arrived   []partition.ID // their moves have ended, but this node does not follow them yet
	arrivedAt time.Duration  // of the first
}

const (
	unpacedMembers = 10
	pacePerMember  = 20 * time.Millisecond
	paceMax        = 1500 * time.Millisecond // two paces and compareAfter must end before a new node stops waiting for agreement
	pacesMax       = 20                      // after which partitions move although the members keep changing
)

// pace is how long the members must stay unchanged before partitions move to a new owner.
func (n *Node) pace() time.Duration {
	return min(time.Duration(max(0, len(n.sorted)-unpacedMembers))*pacePerMember, paceMax)
}

// markStale notes that the owners must be computed again.
func (n *Node) markStale() {
	if n.changedAt = n.host.Now(); !n.stale {
		n.stale, n.staleSince = true, n.changedAt
	}
}

// rerouteDue reports whether stale owners are to be computed now.
func (n *Node) rerouteDue() bool {
	now, pace := n.host.Now(), n.pace()
	switch {
	case now-n.changedAt >= pace || now-n.staleSince >= pacesMax*pace:
		return true
	case !n.started && n.unmet == 0: // a new node has met all members
		return true
	}
	return slices.ContainsFunc(n.bySlot, func(p *peer) bool { return p != nil && p.owned > 0 && !n.eligible(p) })
}

// sendDueStatus tells the members of a changed member list, at most once in two paces.
func (n *Node) sendDueStatus() {
	if n.statusDue && n.host.Now()-n.statusAt >= 2*n.pace() {
		n.sendStatus()
	}
}

// statusesAreIn reports whether the members have had time to report the last change of the member list.
func (n *Node) statusesAreIn(now time.Duration) bool {
	return now-n.listAt >= 2*n.pace()+compareAfter
}

// followSoon follows partitions at their new owners, together with those of the other current
// moves. Until then, the owners send this node all messages of these partitions.
func (n *Node) followSoon(ids []partition.ID) {
	if len(n.arrived) == 0 {
		n.arrivedAt = n.host.Now()
	}
	n.arrived = append(n.arrived, ids...)
	n.followArrived()
}

func (n *Node) followArrived() {
	if len(n.arrived) == 0 || len(n.moves) > 0 && n.host.Now()-n.arrivedAt < n.pace() {
		return
	}
	var arriving grouping[partition.ID]
	for _, id := range n.arrived {
		if n.moveOf(id) == nil {
			arriving.add(n.ownerOf(id), id)
		}
	}
	n.arrived = nil
	for _, g := range arriving.groups {
		n.follow(g.peer, g.items)
	}
}
