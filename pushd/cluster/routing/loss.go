package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// losses finds the gateways that may lack a message. There are three ways to lose one:
//
//   - Between the entry node and the owner. The entry node reports the partition to all gateways.
//   - Between the owner and a gateway, or because the gateway's subscription was lost. When their
//     link works again, the owner reports the partitions that it has served since the link failed.
//   - In the owner, because the link to a gateway is full. The owner reports that at once.
type losses struct {
	servedAt map[partition.ID]time.Duration // the last message that this node has sent out or lost
	lost     map[partition.ID]bool          // not reported yet
	absences map[string]absence             // by the name of a former member
	debts    map[*peer]*debt
	heardOf  map[string]time.Duration // by name: the last record of reportCutOff
	reported uint64

	failed    map[partition.ID]time.Duration // when a publish request last failed
	newest    map[stream]newest
	troubleAt map[partition.ID]time.Duration // a loss, or a message that went around the owner
	sweptAt   time.Duration
}

// absence lets a member that was removed, but kept its connections, learn what it has missed.
type absence struct {
	epoch string
	since time.Duration
}

// stream is the messages of one entry node in one partition.
type stream struct {
	origin    uint64
	partition partition.ID
}

type newest struct {
	number uint64
	at     time.Duration
}

const (
	lateMax     = 10 * time.Minute // how long a message through a failed owner is recognized as late
	absencesMax = 4096
)

func (l *losses) init() {
	l.debts, l.heardOf = map[*peer]*debt{}, map[string]time.Duration{}
	l.servedAt, l.lost, l.absences = map[partition.ID]time.Duration{}, map[partition.ID]bool{}, map[string]absence{}
	l.failed, l.newest, l.troubleAt = map[partition.ID]time.Duration{}, map[stream]newest{}, map[partition.ID]time.Duration{}
}

func (n *Node) noteLost(ids []partition.ID) {
	now := n.host.Now()
	for _, id := range ids {
		n.lost[id], n.failed[id], n.servedAt[id] = true, now, now
	}
}

func (n *Node) reportLost() {
	if len(n.lost) > 0 {
		record := missedRecord("", slices.Sorted(maps.Keys(n.lost)))
		for _, p := range n.sorted {
			if p != n.self && (p.down || p.Link.Waiting() >= suspectAfter) {
				for id := range n.lost {
					n.owe(p, id)
				}
			}
		}
		clear(n.lost)
		n.sendToOthers(record)
		n.send(n.self, record, true)
	}
}

func (n *Node) reportServed(to *peer, epoch string, since time.Duration) {
	var ids []partition.ID
	for id, at := range n.servedAt {
		if at >= since-time.Millisecond { // ages are rounded
			ids = append(ids, id)
		}
	}
	if slices.Sort(ids); len(ids) > 0 {
		n.send(to, missedRecord(epoch, ids), true)
	}
}

func (n *Node) reportDropped(to *peer, messages []Message) {
	ids := make([]partition.ID, len(messages))
	for i := range messages {
		ids[i] = messages[i].To.Partition()
	}
	n.send(to, missedRecord("", ids), true)
}

// missedRecord is ignored by a gateway that has restarted since the epoch, unless that is empty.
func missedRecord(epoch string, ids []partition.ID) []byte {
	w := writer{kindMissed}
	w.text(epoch)
	for _, id := range ids {
		w.partition(id)
	}
	return w
}

func (n *Node) onMissed(r *reader) {
	if epoch := r.text(); epoch != "" && epoch != n.self.Epoch {
		return
	}
	var ids []partition.ID
	for now := n.host.Now(); r.more(); {
		id := r.partition()
		if n.troubleAt[id], n.lastToGroup[id] = now, (GroupMessage{At: now}); id == partition.Everyone || n.local[id] != nil {
			ids = append(ids, id)
		}
	}
	if len(ids) > 0 {
		n.reported++
		n.host.Missed(ids)
	}
}

// overtaken reports whether a message comes after a later one of its entry node. That happens when
// an owner that the entry node has given up still passes a message on. The entry node has reported
// that message as lost, so dropping it keeps the order.
func (n *Node) overtaken(from *peer, origin uint64, m *Message, now time.Duration) bool {
	s := stream{origin, m.To.Partition()}
	last, tracked := n.newest[s]
	if tracked && m.number < last.number {
		return true
	}
	if m.rerouted && s.partition != partition.Everyone {
		if n.newest[s] = (newest{m.number, now}); from != n.ownerOf(s.partition) {
			n.troubleAt[s.partition] = now
		}
	}
	return false
}

func (n *Node) rememberAbsence(p *peer) {
	if p.left {
		return
	}
	if len(n.absences) >= absencesMax {
		oldest := slices.MinFunc(slices.Collect(maps.Keys(n.absences)), func(a, b string) int { return int(n.absences[a].since - n.absences[b].since) })
		delete(n.absences, oldest)
	}
	n.absences[p.Name] = absence{p.Epoch, p.failedAt}
}

// recallAbsence returns since when a returning member has missed messages, or 0.
func (n *Node) recallAbsence(m Member) time.Duration {
	a := n.absences[m.Name]
	delete(n.absences, m.Name)
	if a.epoch != m.Epoch {
		return 0
	}
	return a.since
}

func (n *Node) expireLosses(now time.Duration) {
	if now-n.sweptAt < lateMax/10 {
		return
	}
	n.sweptAt = now
	maps.DeleteFunc(n.failed, func(_ partition.ID, at time.Duration) bool { return now-at > lateMax })
	maps.DeleteFunc(n.heardOf, func(name string, _ time.Duration) bool { return !n.CutOff(name) })
	maps.DeleteFunc(n.newest, func(_ stream, last newest) bool { return now-last.at > lateMax })
}
