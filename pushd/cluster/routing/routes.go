package routing

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// routes knows the owner of each partition, and which partitions are moving. The Node carries the moves out (move.go).
type routes struct {
	*peers
	statuses *statuses

	table     partition.Table // refers to peers.sorted
	regions   []string
	residents residents
	owners    []slot // by partition
	stale     bool   // owners must be computed again
	standby   int
	moves     []*move
	moving    []*move // by partition; nil while there are no moves
	started   bool    // see start

	pacing
}

// assign takes the names of peers.sorted.
func (rt *routes) assign(names []string) {
	rt.table = partition.Assign(names)
	rt.findResidents()
	rt.markStale()
}

func (rt *routes) hasStarted() bool { return rt.started }
func (rt *routes) isMoving() bool   { return len(rt.moves) > 0 }

// start returns true once, when this node is to follow its own partitions. A new node waits with that until it has
// met the members, because it would give most partitions away again.
func (rt *routes) start() bool {
	if rt.started || rt.unmet > 0 {
		return false
	}
	rt.started = true
	return true
}

// updateOwners computes the owners again if that is due. It returns the partitions that must begin to move, by old owner.
func (rt *routes) updateOwners() []group[partition.ID] {
	if !rt.stale || !rt.rerouteDue() {
		return nil
	}
	rt.stale = false
	table, common := rt.table, rt.statuses.common()
	if common != nil {
		table = rt.assignAmong(common)
	}
	eligible, alone := make([]bool, len(rt.sorted)), true
	for i, p := range rt.sorted {
		eligible[i] = rt.statuses.eligible(p) && (common == nil || common[i])
		alone = alone && (p == rt.self || !eligible[i])
	}
	var leaving grouping[partition.ID]
	rt.standby = 0
	local := rt.residentsAmong(eligible)
	for id := range rt.partitions {
		from, to := rt.ownerOf(id), rt.self
		if !alone {
			to = rt.sorted[local.owner(table, id, eligible)]
		}
		if to == rt.self && rt.homeOf(id) != to {
			rt.standby++
		}
		if from == to {
			continue
		}
		rt.owners[id] = to.slot
		rt.revision++
		from.owned--
		to.owned++
		if rt.moveOf(id) == nil {
			leaving.add(from, id)
		}
	}
	return leaving.groups
}

// assignAmong returns a table for some of the members. A table depends on the whole list of its nodes, so nodes with
// different lists would choose different owners, and no recall in these partitions could be exact.
func (rt *routes) assignAmong(members []bool) partition.Table {
	var names []string
	var indexes []uint16
	for i, p := range rt.sorted {
		if members[i] {
			names, indexes = append(names, p.Name), append(indexes, uint16(i))
		}
	}
	table := partition.Assign(names)
	for id, among := range table {
		table[id] = indexes[among]
	}
	return table
}

// ownerOf takes this node for the owner in a region that only other nodes know yet.
func (rt *routes) ownerOf(id partition.ID) *peer {
	id = id.Ordering()
	if int(id) >= len(rt.owners) {
		return rt.self
	}
	return rt.bySlot[rt.owners[id]]
}

// firstHop is the owner of a message's target.
func (rt *routes) firstHop(m *Message) *peer { return rt.ownerOf(m.To.Partition()) }

func (rt *routes) homeOf(id partition.ID) *peer {
	return rt.sorted[rt.residents.owner(rt.table, id.Ordering(), nil)]
}

func (rt *routes) homes() func(partition.Name) string {
	table, sorted, residents := rt.table, rt.sorted, rt.residents
	return func(name partition.Name) string { return sorted[residents.owner(table, name.Partition(), nil)].Name }
}

// ownedBy returns the partitions that this node follows at a member.
func (rt *routes) ownedBy(p *peer) (ids []partition.ID) {
	if p.owned == 0 {
		return nil
	}
	for id := range rt.partitions {
		if rt.owners[id] == p.slot && rt.moveOf(id) == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

func (rt *routes) moveOf(id partition.ID) *move {
	id = id.Ordering()
	if int(id) >= len(rt.moving) {
		return nil
	}
	return rt.moving[id]
}

func (rt *routes) beginMove(from *peer, ids []partition.ID) {
	m := &move{from: from, partitions: ids, serial: rt.nextSerial(), began: rt.host.Now()}
	if missing := len(rt.owners) - len(rt.moving); missing > 0 {
		rt.moving = append(rt.moving, make([]*move, missing)...)
	}
	w := writer{kindUnfollow}
	w.uint(m.serial)
	for _, id := range ids {
		w.partition(id)
		rt.moving[id] = m
	}
	rt.send(from, w, true)
	rt.moves = append(rt.moves, m)
}

// endNextMove ends and returns a move that has nothing left to wait for, or returns nil.
func (rt *routes) endNextMove() *move {
	i := slices.IndexFunc(rt.moves, (*move).complete)
	if i < 0 {
		return nil
	}
	m := rt.moves[i]
	rt.moves = slices.Delete(rt.moves, i, i+1)
	for _, id := range m.partitions {
		rt.moving[id] = nil
	}
	if len(rt.moves) == 0 {
		rt.moving = nil
	}
	return m
}

func (rt *routes) currentMoves() []*move { return slices.Clone(rt.moves) }
