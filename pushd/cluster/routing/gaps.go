package routing

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// gaps is the state with which a gateway turns markers into gaps for its own receivers.
type gaps struct {
	servingSince time.Duration // no receiver on this node is older; 0 if there can be none yet
	gapForAllAt  time.Duration // the last gap for all receivers, which covers every earlier loss
	reported     uint64
	unheard      markers // the receivers that no owner knew of, while this node expected members but had none yet
	collected    collectedGaps
}

// collectedGaps are the receivers whose gap is due. After a stall or an outage, each member sends its own markers, and
// each gap makes an application reload. A gateway therefore waits until no more markers arrive.
type collectedGaps struct {
	names      map[partition.Name]bool
	partitions map[partition.ID]bool
	tickAt     time.Duration
	quiet, age time.Duration // since the last and the first marker; only the time in which the node ran
}

const (
	gapQuiet  = time.Second
	gapAgeMax = 10 * time.Second
)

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
// before it confirms the hello that ends the outage. Once the sender has confirmed anything, its confirmations decide
// instead of the markers' times, which a slow link shifts.
func (gw *gateway) onMarkers(from *peer, r *reader) {
	m := readMarkers(r, gw.host.Now())
	gw.loseHeld(&m)
	if from.firstHello != 0 && from.confirmed >= from.firstHello {
		keepUnknown(m.partitions, func(id partition.ID) bool { return gw.subscribedBefore(id, from.confirmed) })
		keepUnknown(m.names, func(name partition.Name) bool { return gw.subscribedBefore(name.Partition(), from.confirmed) })
	}
	gw.applyMarkers(m)
}

// keepUnknown deletes the markers with a time whose subscriptions were known, and makes all others count.
func keepUnknown[K comparable](marked map[K]time.Duration, known func(K) bool) {
	for key, since := range marked {
		if since != always && known(key) {
			delete(marked, key)
		} else {
			marked[key] = always
		}
	}
}

// applyMarkers is the only source of gaps in this package.
func (gw *gateway) applyMarkers(m markers) {
	if gw.servingSince == 0 || m.newest < gw.servingSince {
		return
	}
	for _, id := range m.allPartitions() {
		gw.noteTrouble(id)
	}
	if m.newest < gw.gapForAllAt {
		return
	}
	now, c := gw.host.Now(), &gw.collected
	if c.isEmpty() {
		*c = collectedGaps{names: map[partition.Name]bool{}, partitions: map[partition.ID]bool{}, tickAt: now}
	}
	for name, since := range m.names {
		if gw.subscribed(name) && gw.subscribedSince(name.Partition(), since) {
			c.names[name], c.quiet = true, 0
		}
	}
	for id, since := range m.partitions {
		if gw.subscribedSince(id, since) {
			c.partitions[id], c.quiet = true, 0
		}
	}
	if gw.view.SteadyFor(now) >= gw.host.Limits().Silence || !gw.self.owning { // or it is about to hand its clients over
		gw.sendGaps()
	}
}

func (c *collectedGaps) isEmpty() bool { return len(c.names)+len(c.partitions) == 0 }

func (gw *gateway) sendGapsIfDue(now time.Duration) {
	c := &gw.collected
	ran := now - c.tickAt
	if ran > 2*TickEvery { // a stall, after which more markers follow
		ran, c.quiet = TickEvery, 0
	}
	c.tickAt, c.quiet, c.age = now, c.quiet+ran, c.age+ran
	if c.quiet >= gapQuiet || c.age >= gapAgeMax {
		gw.sendGaps()
	}
}

// sendGaps must be called before another node gets a replay buffer or a position of this gateway.
func (gw *gateway) sendGaps() {
	c := gw.collected
	if c.isEmpty() {
		return
	}
	gw.collected = collectedGaps{}
	if c.partitions[partition.Everyone] {
		gw.gapForAllAt = gw.host.Now()
	}
	gw.reported++
	gw.host.Missed(func(name partition.Name) bool { return c.names[name] || c.partitions[name.Partition()] })
}
