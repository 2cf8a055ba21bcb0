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
	held       []heldBatch
	waiters    []*waiter
}

// reroute moves the partitions whose owner has changed.
func (n *Node) reroute() {
	if !n.stale || !n.rerouteDue() {
		return
	}
	n.stale = false
	eligible, alone := make([]bool, len(n.sorted)), true
	for i, p := range n.sorted {
		eligible[i] = n.eligible(p)
		alone = alone && (p == n.self || !eligible[i])
	}
	var leaving grouping[partition.ID]
	n.standby = 0
	local := n.residentsAmong(eligible)
	for id := range n.partitions {
		from, to := n.ownerOf(id), n.self
		if !alone {
			to = n.sorted[local.owner(n.table, id, eligible)]
		}
		if to == n.self && n.homeOf(id) != to {
			n.standby++
		}
		if from == to {
			continue
		}
		n.owners[id] = to.slot
		from.owned--
		to.owned++
		if n.moveOf(id) == nil {
			leaving.add(from, id)
		}
	}
	for _, g := range leaving.groups {
		n.beginMove(g.peer, g.items)
	}
	if len(leaving.groups) > 0 {
		n.awaitRequests()
		n.handOverIDs()
		n.advanceMoves()
	}
}

func (n *Node) moveOf(id partition.ID) *move {
	if int(id) >= len(n.moving) {
		return nil
	}
	return n.moving[id]
}

// followSelf follows this node's own partitions. A new node waits with that until it has met the
// members, because it would give most partitions away again.
func (n *Node) followSelf() {
	if !n.started && n.unmet == 0 {
		n.started = true
		n.follow(n.self, n.ownedBy(n.self))
	}
}

// ownerOf takes this node for the owner in a region that only other nodes know yet.
func (n *Node) ownerOf(id partition.ID) *peer {
	if int(id) >= len(n.owners) {
		return n.self
	}
	return n.bySlot[n.owners[id]]
}

func (n *Node) homeOf(id partition.ID) *peer { return n.sorted[n.residents.owner(n.table, id, nil)] }

// Homes returns a function that names the node which owns a user or group when all members work.
// The function keeps the current list of members, and is safe for concurrent use.
func (n *Node) Homes() func(partition.Name) string {
	table, sorted, residents := n.table, n.sorted, n.residents
	return func(name partition.Name) string { return sorted[residents.owner(table, name.Partition(), nil)].Name }
}

// ownedBy returns the partitions that this node follows at a member.
func (n *Node) ownedBy(p *peer) (ids []partition.ID) {
	if p.owned == 0 {
		return nil
	}
	for id := range n.partitions {
		if n.owners[id] == p.slot && n.moveOf(id) == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

func (n *Node) beginMove(from *peer, ids []partition.ID) {
	n.sendSubscriptions()
	m := &move{from: from, partitions: ids, serial: n.nextSerial(), began: n.host.Now()}
	if missing := len(n.owners) - len(n.moving); missing > 0 {
		n.moving = append(n.moving, make([]*move, missing)...)
	}
	w := writer{kindUnfollow}
	w.uint(m.serial)
	for _, id := range ids {
		w.partition(id)
		n.moving[id] = m
	}
	n.send(from, w, true)
	n.moves = append(n.moves, m)
}

// awaitRequests makes the moves wait for the open requests that concern their partitions.
func (n *Node) awaitRequests() {
	for _, q := range n.open {
		for _, id := range q.partitions {
			if m := n.moveOf(id); m != nil && !slices.Contains(q.moves, m) {
				q.moves = append(q.moves, m)
				m.requests++
			}
		}
	}
}

// advanceMoves ends the moves that have nothing left to wait for.
func (n *Node) advanceMoves() {
	for {
		i := slices.IndexFunc(n.moves, func(m *move) bool { return m.requests == 0 && (m.from.down || m.from.confirmed >= m.serial) })
		if i < 0 {
			return
		}
		m := n.moves[i]
		n.moves = slices.Delete(n.moves, i, i+1)
		n.endMove(m)
	}
}

func (n *Node) endMove(m *move) {
	for _, id := range m.partitions {
		n.moving[id] = nil
	}
	if len(n.moves) == 0 {
		n.moving = nil
	}
	n.followSoon(m.partitions)
	for _, h := range m.held {
		n.forward(h.publisher, h.messages)
	}
	n.recheck(&m.waiters)
}

// expireMoves stops waiting for answers that take much longer than a failing link would.
func (n *Node) expireMoves(now, silence time.Duration) {
	overdue := func(m *move) bool { return m.requests > 0 && now-m.began > 2*silence }
	if slices.ContainsFunc(n.moves, overdue) {
		n.failRequests(func(q *request) bool { return slices.ContainsFunc(q.moves, overdue) })
	}
}

// Released reports whether a node that has given its partitions away has no more work as an owner.
func (n *Node) Released() bool {
	if n.self.owned > 0 { // no other node can take them
		return true
	}
	for _, part := range n.parts {
		if part.followers.intersects(n.live) {
			return false
		}
	}
	return len(n.moves) == 0 && n.serving == 0
}

// grouping collects items by member, in the order of their first appearance.
type grouping[T any] struct {
	groups []group[T]
	index  map[*peer]int // only for more than a few groups
}

type group[T any] struct {
	peer  *peer
	items []T
}

func (g *grouping[T]) add(p *peer, item T) {
	const few = 8
	i, found := g.index[p]
	if g.index == nil {
		i = slices.IndexFunc(g.groups, func(g group[T]) bool { return g.peer == p })
		found = i >= 0
	}
	if !found {
		i, g.groups = len(g.groups), append(g.groups, group[T]{peer: p})
		if i == few {
			g.index = map[*peer]int{}
			for k := range i {
				g.index[g.groups[k].peer] = k
			}
		}
		if i >= few {
			g.index[p] = i
		}
	}
	g.groups[i].items = append(g.groups[i].items, item)
}
