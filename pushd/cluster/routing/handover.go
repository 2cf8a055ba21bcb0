package routing

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// Export returns records with the state that a successor process cannot rebuild: the members that
// have yet to be told of a loss, the gateway's copies of the rooms, and undecided changes of online users.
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
			mode := uint64(rosterSilent)
			if v.crowded {
				mode = rosterCrowded
			}
			records = append(records, rosterRecord(group, mode, v.all))
		}
	}
	for user, t := range n.turns {
		w := writer{kindTurn}
		w.text(user)
		w.bool(t.online)
		records = append(records, w)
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
	case kindTurn:
		user := r.text()
		n.SetOnline(user, r.bool())
		n.turns[user].doubt = true
	case kindRoster:
		group, mode := r.text(), r.uint()
		if mode == rosterCrowded {
			n.view(group).crowded = true
		}
		for range r.count() {
			n.Known(group, r.text(), r.text())
		}
	}
	if r.bad {
		return ErrRecord
	}
	return nil
}
