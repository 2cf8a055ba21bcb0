package routing

import (
	"maps"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// gaps is the state with which a gateway turns markers into gaps for its own receivers.
type gaps struct {
	servingSince time.Duration // no receiver on this node is older; 0 if there can be none yet
	gapForAllAt  time.Duration // the last gap for all receivers, which covers every earlier loss
	reported     uint64
	unheard      markers // the receivers that no owner knew of, while this node expected members but had none yet
}

func (gw *gateway) serving() bool { return gw.servingSince != 0 }

// beginServing notes that this node may have receivers from the given time on.
func (gw *gateway) beginServing(at time.Duration) { gw.servingSince = earliest(gw.servingSince, at) }

// reportUnheard gives the early receivers a gap, once the owners know of them.
func (gw *gateway) reportUnheard() {
	if gw.unheard.count() > 0 && !gw.expecting && gw.unmet == 0 {
		gw.beginServing(gw.unheard.newest)
		gw.applyMarkers(gw.unheard)
		gw.unheard = markers{}
	}
}

// onMarkers spares the subscriptions that the sender knew before the outage. Its outdatedMarkers come
// before it confirms the hello that ends the outage.
func (gw *gateway) onMarkers(from *peer, r *reader) {
	m := readMarkers(r, gw.host.Now())
	if from.firstHello != 0 && from.confirmed >= from.firstHello {
		known := func(id partition.ID, since time.Duration) bool {
			return since != always && gw.subscribedBefore(id, from.confirmed)
		}
		maps.DeleteFunc(m.partitions, known)
		maps.DeleteFunc(m.names, func(name partition.Name, since time.Duration) bool { return known(name.Partition(), since) })
	}
	gw.applyMarkers(m)
}

// applyMarkers is the only source of gaps in this package.
func (gw *gateway) applyMarkers(m markers) {
	if gw.servingSince == 0 || m.newest < gw.servingSince {
		return
	}
	names, partitions := map[partition.Name]bool{}, map[partition.ID]bool{}
	for name, since := range m.names {
		if gw.subscribed(name) && gw.subscribedSince(name.Partition(), since) {
			names[name] = true
		}
	}
	for id, since := range m.partitions {
		if gw.subscribedSince(id, since) {
			partitions[id] = true
		}
	}
	for _, id := range m.allPartitions() {
		gw.noteTrouble(id)
	}
	if len(names)+len(partitions) > 0 && m.newest >= gw.gapForAllAt {
		if partitions[partition.Everyone] {
			gw.gapForAllAt = gw.host.Now()
		}
		gw.reported++
		gw.host.Missed(func(name partition.Name) bool { return names[name] || partitions[name.Partition()] })
	}
}
