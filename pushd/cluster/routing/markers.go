package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// markers describes the receivers of one gateway that may lack a message. The zero value is empty.
type markers struct {
	newest time.Duration // of the losses
	// A marker counts if the gateway has added a subscription to its partition since the given time.
	names      map[partition.Name]time.Duration
	partitions map[partition.ID]time.Duration
}

const (
	always    time.Duration = 0       // for a marker that counts for all subscriptions
	markedMax               = 1 << 15 // names for one gateway; further names mark their whole partition
)

func (m *markers) count() int { return len(m.names) + len(m.partitions) }

func (m *markers) addName(name partition.Name, at time.Duration) { m.add(name, always, at) }

func (m *markers) add(name partition.Name, since, at time.Duration) {
	earlier, known := m.names[name]
	switch {
	case known:
		since = min(since, earlier)
	case name == 0 || len(m.names) >= markedMax:
		m.addPartition(name.Partition(), since, at)
		return
	case m.names == nil:
		m.names = map[partition.Name]time.Duration{}
	}
	m.names[name], m.newest = since, max(m.newest, at)
}

func (m *markers) addPartition(id partition.ID, since, at time.Duration) {
	if m.partitions == nil {
		m.partitions = map[partition.ID]time.Duration{}
	}
	if earlier, ok := m.partitions[id]; ok {
		since = min(since, earlier)
	}
	m.partitions[id], m.newest = since, max(m.newest, at)
}

func (m *markers) merge(other markers) {
	for name, since := range other.names {
		m.add(name, since, other.newest)
	}
	for id, since := range other.partitions {
		m.addPartition(id, since, other.newest)
	}
}

// allPartitions returns the marked partitions and those of the marked names, sorted.
func (m *markers) allPartitions() []partition.ID {
	ids := slices.Collect(maps.Keys(m.partitions))
	for name := range m.names {
		ids = append(ids, name.Partition())
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (m *markers) write(w *writer, now time.Duration) {
	w.time(m.newest, now)
	w.uint(uint64(len(m.names)))
	for _, name := range slices.Sorted(maps.Keys(m.names)) {
		w.hash(uint64(name))
		w.time(m.names[name], now)
	}
	w.uint(uint64(len(m.partitions)))
	for _, id := range slices.Sorted(maps.Keys(m.partitions)) {
		w.partition(id)
		w.time(m.partitions[id], now)
	}
}

func readMarkers(r *reader, now time.Duration) (m markers) {
	at := r.time(now)
	for range r.Count() {
		m.add(r.name(), r.time(now), at)
	}
	for range r.Count() {
		m.addPartition(r.partition(), r.time(now), at)
	}
	return m
}

// recentNames is the last targets of a partition's messages, the newest first.
type recentNames [6]struct {
	name partition.Name
	at   time.Duration
}

func (r *recentNames) add(name partition.Name, now time.Duration) {
	i := 0
	for i < len(r)-1 && r[i].name != name {
		i++
	}
	copy(r[1:], r[:i])
	r[0].name, r[0].at = name, now
}

// mark adds markers for the messages from a time on. If there may be further names, it marks their partition.
func (r *recentNames) mark(m *markers, from, since time.Duration) {
	if r[len(r)-1].at >= from {
		m.addPartition(r[0].name.Partition(), since, r[0].at)
		return
	}
	for _, last := range r {
		if last.at >= from {
			m.add(last.name, since, last.at)
		}
	}
}
