package routing

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// Export returns records with the state that a successor process cannot rebuild: the members that
// have yet to be told of a loss, and the gateway's copies of the rooms.
func (n *Node) Export() (records [][]byte) {
	absences := maps.Clone(n.absences)
	for _, p := range n.sorted {
		if p.failedAt != 0 && !p.left {
			absences[p.Name] = absence{epoch: p.Epoch}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(absences)) {
		w := writer{kindMissed}
		w.text(name)
		w.text(absences[name].epoch)
		records = append(records, w)
	}
	for _, s := range n.local {
		for group, v := range s.rooms {
			records = append(records, rosterRecord(group, rosterSilent, v.all))
		}
	}
	return records
}

// Import reads a record of Export. Call it before SetMembers.
func (n *Node) Import(record []byte) error {
	if len(record) == 0 {
		return ErrRecord
	}
	r := &reader{b: record[1:]}
	switch record[0] {
	case kindMissed: // the partitions are not known any more, so all its clients get a gap
		name := r.text()
		n.absences[name] = absence{r.text(), n.host.Now()}
		n.servedAt[partition.Everyone] = n.host.Now()
	case kindRoster:
		group, _ := r.text(), r.uint()
		for range r.count() {
			n.Known(group, r.text())
		}
	}
	if r.bad {
		return ErrRecord
	}
	return nil
}
