package routing

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// heldNames are the names whose messages a gateway needs only for a log without receivers, as a standby does. An owner
// does not wait for such a gateway, so any marker for a held name counts.
type heldNames struct {
	host        HoldingHost // nil if the node is no standby
	byPartition map[partition.ID][]partition.Name
}

func (h *heldNames) has(name partition.Name) bool {
	return slices.Contains(h.byPartition[name.Partition()], name)
}

// remove reports whether the name was held.
func (h *heldNames) remove(name partition.Name) bool {
	id := name.Partition()
	names := h.byPartition[id]
	i := slices.Index(names, name)
	switch {
	case i < 0:
		return false
	case len(names) == 1:
		delete(h.byPartition, id)
	default:
		h.byPartition[id] = slices.Delete(names, i, i+1)
	}
	return true
}

// hold asks for the messages of a name that has no receiver here.
func (gw *gateway) hold(name partition.Name) {
	if gw.held.has(name) {
		return
	}
	id := name.Partition()
	gw.held.byPartition[id] = append(gw.held.byPartition[id], name)
	switch {
	case gw.removeName(name):
		gw.updateOwner(name)
	case name != 0 && gw.routes.moveOf(id) == nil:
		gw.queueSubscription(name, true)
	}
}

// loseHeld reports the held logs that may lack a message.
func (gw *gateway) loseHeld(m *markers) {
	_, everyone := m.partitions[partition.Everyone]
	lost := map[partition.Name]bool{}
	ids := m.allPartitions()
	if everyone {
		ids = slices.Collect(maps.Keys(gw.held.byPartition))
	}
	for _, id := range ids {
		_, whole := m.partitions[id]
		for _, name := range gw.held.byPartition[id] {
			if _, named := m.names[name]; named || whole || everyone {
				lost[name] = true
			}
		}
	}
	if len(lost) > 0 {
		gw.held.host.LoseHeld(func(name partition.Name) bool { return lost[name] })
	}
}
