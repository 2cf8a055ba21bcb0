package routing

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// recentIDs holds the IDs of messages that have reached all their gateways. A retry of any other
// message goes out again, and the gateways that already have it drop it themselves.
type recentIDs struct {
	*peers
	routes *routes

	seen  map[uint64]struct{}
	queue []recentID // about oldest first
	// The IDs that this node has published through other owners. They go to the next owner, in case the
	// last one has crashed.
	copies []recentID

	// The latest ID that was forgotten early: its age, and the time until which that is reported.
	shortAge, shortUntil time.Duration
}

type recentID struct {
	hash      uint64
	at        time.Duration
	partition partition.ID
}

func (dd *recentIDs) has(hash uint64) bool {
	_, ok := dd.seen[hash]
	return ok
}

func (dd *recentIDs) add(id recentID) {
	if id.hash != 0 && !dd.has(id.hash) {
		dd.seen[id.hash] = struct{}{}
		dd.queue = append(dd.queue, id)
	}
}

func (dd *recentIDs) expire(now time.Duration, limits Limits) {
	for len(dd.queue) > 0 && (len(dd.queue) > limits.DedupIDs || now-dd.queue[0].at >= limits.DedupWindow) {
		if age := now - dd.queue[0].at; age < limits.DedupWindow {
			dd.shortAge, dd.shortUntil = max(age, time.Millisecond), now+limits.DedupWindow
		}
		delete(dd.seen, dd.queue[0].hash)
		dd.queue = dd.queue[1:]
	}
	for len(dd.copies) > 0 && (len(dd.copies) > limits.DedupIDs || now-dd.copies[0].at >= limits.DedupWindow) {
		dd.copies = dd.copies[1:]
	}
}

// shortWindow returns the age at which an ID was last forgotten early, or 0 if none was during the last window.
func (dd *recentIDs) shortWindow(now time.Duration) time.Duration {
	if now >= dd.shortUntil {
		return 0
	}
	return dd.shortAge
}

// dropped reports whether a connection has missed a message. The counts do not say which message.
func (c *Counts) dropped() bool {
	for reason, count := range c {
		if r := push.DropReason(reason); count > 0 && reason != CountKept && r != push.DropNone && r != push.DropDuplicate {
			return true
		}
	}
	return false
}

// needsNoRetry reports whether a message has an ID, and has reached all its gateways.
func (m *Message) needsNoRetry(result message.Outcome) bool {
	return m.ID != 0 && m.To != 0 && result != 0 && result&^(message.Routed|message.Kept) == 0
}

func (dd *recentIDs) keepCopies(messages []Message, results []message.Outcome, counts *Counts, at time.Duration) {
	if counts.dropped() {
		return
	}
	for i := range messages {
		if m := &messages[i]; m.needsNoRetry(results[i]) && dd.routes.firstHop(m) != dd.self {
			dd.copies = append(dd.copies, recentID{m.ID, at, m.To.Partition()})
		}
	}
}

func (dd *recentIDs) remember(f *fanOut) {
	if f.answer.Counts.dropped() {
		return
	}
	var moved grouping[recentID]
	for i := range f.batch.Messages {
		m := &f.batch.Messages[i]
		if !m.needsNoRetry(f.answer.Results[i]) {
			continue
		}
		id := recentID{m.ID, dd.host.Now(), m.To.Partition()}
		dd.add(id)
		if dd.routes.ownerOf(id.partition) != dd.self {
			moved.add(dd.routes.ownerOf(id.partition), id)
		}
	}
	dd.sendIDs(&moved)
}

// handOver gives the IDs of partitions that have moved to their new owners.
func (dd *recentIDs) handOver() {
	var moved grouping[recentID]
	for _, id := range dd.copies {
		if dd.routes.moveOf(id.partition) != nil {
			moved.add(dd.routes.ownerOf(id.partition), id)
		}
	}
	for _, id := range dd.queue {
		if m := dd.routes.moveOf(id.partition); m != nil && m.from == dd.self && dd.routes.ownerOf(id.partition) != dd.self {
			moved.add(dd.routes.ownerOf(id.partition), id)
		}
	}
	dd.sendIDs(&moved)
}

func (dd *recentIDs) sendIDs(moved *grouping[recentID]) {
	for _, g := range moved.groups {
		for ids := g.items; len(ids) > 0 && (g.peer == dd.self || !g.peer.Link.Full()); {
			w := writer{kindIDs}
			for ; len(ids) > 0 && len(w) < batchBytes; ids = ids[1:] {
				w.partition(ids[0].partition)
				w.hash(ids[0].hash)
				w.age(dd.host.Now() - ids[0].at)
			}
			dd.send(g.peer, w, true)
		}
	}
}

func (dd *recentIDs) onIDs(r *reader) {
	for r.More() {
		id := recentID{partition: r.partition(), hash: r.Fixed64(), at: dd.host.Now() - r.age()}
		if id.partition != partition.Everyone {
			dd.add(id)
		}
	}
}
