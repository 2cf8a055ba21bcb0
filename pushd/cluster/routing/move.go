package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// move takes partitions away from one owner, as this node sees it. This node stops following them
// there and holds back its new messages for them. Once the old owner has confirmed that, and has
// answered for the earlier messages, this node follows at the new owners and sends the held
// messages. So no message overtakes another, and in between both owners send to this node.
type move struct {
	from       *peer
	partitions []partition.ID
	serial     uint64 // of the unfollow record
	requests   int    // to the old owner, without an answer
	began      time.Duration
	waiters    []*waiter
}

func (m *move) complete() bool {
	return m.requests == 0 && (m.from.state.Down() || m.from.confirmed >= m.serial)
}

// reroute moves the partitions whose owner has changed.
func (n *Node) reroute() {
	leaving := n.routes.updateOwners()
	if len(leaving) == 0 {
		return
	}
	n.gateway.sendSubscriptions()
	for _, g := range leaving {
		n.routes.beginMove(g.peer, g.items)
	}
	for q := range n.requests.all() {
		n.requests.delayMoves(q)
	}
	n.ids.handOver()
	n.advanceMoves()
}

// advanceMoves ends the moves that have nothing left to wait for.
func (n *Node) advanceMoves() {
	for {
		m := n.routes.endNextMove()
		if m == nil {
			return
		}
		n.entry.unblock()
		if m.from.state.Down() { // a recall at the new owner waits for the follow record, and must come after the repeats
			n.entry.release()
		}
		n.gateway.followSoon(m.partitions)
		n.gateway.recheck(&m.waiters)
	}
}

// expireMoves stops waiting for answers that take much longer than a failing link would.
func (n *Node) expireMoves(now, silence time.Duration) {
	for _, m := range n.routes.currentMoves() {
		expireQueue(&m.waiters, now-2*silence)
		if m.requests > 0 && now-m.began > 2*silence {
			// The flights of an owner end together, or a later one could overtake the repeat of an earlier one.
			m.began = now
			n.failRequests(func(q *request) bool { return q.to == m.from && (q.flight != nil || slices.Contains(q.moves, m)) })
		}
	}
}

// Released reports whether a node that has given its partitions away has no more work as an owner.
func (n *Node) Released() bool {
	return n.self.owned > 0 || !n.routes.isMoving() && n.owner.unused() // it keeps partitions that no other node can take
}
