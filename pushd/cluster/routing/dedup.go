package routing

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// recentIDs holds the IDs of messages that have reached all their gateways. A retry of any other
// message goes out again, and the gateways that already have it drop it themselves.
type recentIDs struct {
	seen  map[uint64]struct{}
	queue []recentID // about oldest first
}

type recentID struct {
	hash      uint64
	at        time.Duration
	partition partition.ID
}

func (r *recentIDs) has(hash uint64) bool {
	_, ok := r.seen[hash]
	return ok
}

func (r *recentIDs) add(id recentID) {
	if id.hash != 0 && !r.has(id.hash) {
		r.seen[id.hash] = struct{}{}
		r.queue = append(r.queue, id)
	}
}

func (r *recentIDs) expire(now time.Duration, limits Limits) {
	for len(r.queue) > 0 && (len(r.queue) > limits.DedupIDs || now-r.queue[0].at >= limits.DedupWindow) {
		delete(r.seen, r.queue[0].hash)
		r.queue = r.queue[1:]
	}
}

func (n *Node) rememberIDs(f *fanOut) {
	for reason, count := range f.answer.Counts {
		if r := push.DropReason(reason); count > 0 && reason != CountKept && r != push.DropNone && r != push.DropDuplicate {
			return // the counts do not say which message was dropped
		}
	}
	var moved grouping[recentID]
	for i := range f.batch.Messages {
		m, result := &f.batch.Messages[i], f.answer.Results[i]
		if m.ID == 0 || m.To == 0 || result == 0 || result&^(message.Routed|message.Kept) != 0 {
			continue
		}
		id := recentID{m.ID, n.host.Now(), m.To.Partition()}
		if n.ids.add(id); n.ownerOf(id.partition) != n.self {
			moved.add(n.ownerOf(id.partition), id)
		}
	}
	n.sendIDs(&moved)
}

// handOverIDs gives the IDs of partitions that have moved to their new owners.
func (n *Node) handOverIDs() {
	var moved grouping[recentID]
	for _, id := range n.ids.queue {
		if m := n.moveOf(id.partition); m != nil && m.from == n.self && n.ownerOf(id.partition) != n.self {
			moved.add(n.ownerOf(id.partition), id)
		}
	}
	n.sendIDs(&moved)
}

func (n *Node) sendIDs(moved *grouping[recentID]) {
	for _, g := range moved.groups {
		for ids := g.items; len(ids) > 0 && !g.peer.Link.Full(); {
			w := writer{kindIDs}
			for ; len(ids) > 0 && len(w) < batchBytes; ids = ids[1:] {
				w.partition(ids[0].partition)
				w.hash(ids[0].hash)
				w.age(n.host.Now() - ids[0].at)
			}
			n.send(g.peer, w, true)
		}
	}
}

func (n *Node) onIDs(r *reader) {
	for r.more() {
		id := recentID{partition: r.partition(), hash: r.hash(), at: n.host.Now() - r.age()}
		if id.partition != partition.Everyone {
			n.ids.add(id)
		}
	}
}
