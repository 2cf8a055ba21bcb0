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
}

const (
	unpacedMembers = 10
	pacePerMember  = 20 * time.Millisecond
	paceMax        = 1500 * time.Millisecond // by default, two paces and compareAfter end before a new node stops waiting for agreement
	pacesMax       = 20                      // after which partitions move although the members keep changing
)

// pace is how long the members must stay unchanged before partitions move to a new owner. While the members' lists
// differ, further changes are on their way, so the partitions wait for up to Limits.Silence.
func (ps *peers) pace() time.Duration {
	return min(time.Duration(max(0, len(ps.sorted)-unpacedMembers))*pacePerMember, paceMax)
}

// markStale notes that the owners must be computed again.
func (rt *routes) markStale() {
	rt.changedAt = rt.host.Now()
	if !rt.stale {
		rt.stale, rt.staleSince = true, rt.changedAt
	}
}

// rerouteDue reports whether stale owners are to be computed now.
func (rt *routes) rerouteDue() bool {
	now, pace, silence := rt.host.Now(), rt.pace(), rt.host.Limits().Silence
	switch {
	case pace == 0 || now-rt.changedAt >= max(pace, silence) || now-rt.staleSince >= max(pacesMax*pace, silence):
		return true
	case now-rt.changedAt >= pace && (rt.statuses.agreed() || !rt.started): // a new node owns all partitions until it moves them
		return true
	case !rt.started && rt.unmet == 0: // a new node has met all members
		return true
	}
	return slices.ContainsFunc(rt.bySlot, func(p *peer) bool { return p != nil && p.owned > 0 && !rt.statuses.eligible(p) })
}

// followSoon follows partitions at their new owners, together with those of the other current
// moves. Until then, the owners send this node all messages of these partitions.
func (gw *gateway) followSoon(ids []partition.ID) {
	if len(gw.arrived) == 0 {
		gw.arrivedAt = gw.host.Now()
	}
	gw.arrived = append(gw.arrived, ids...)
	gw.followArrived()
}

func (gw *gateway) followArrived() {
	if len(gw.arrived) == 0 || gw.routes.isMoving() && gw.host.Now()-gw.arrivedAt < gw.pace() {
		return
	}
	gw.followArrivedNow()
}

func (gw *gateway) followArrivedNow() {
	var arriving grouping[partition.ID]
	for _, id := range gw.arrived {
		if gw.routes.moveOf(id) == nil {
			arriving.add(gw.routes.ownerOf(id), id)
		}
	}
	gw.arrived = nil
	for _, g := range arriving.groups {
		gw.follow(g.peer, g.items)
	}
}
