package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// A node reports a loss to a gateway when their link works again, but it may stop or crash before
// that. So it also tells a third node, the witness, which passes the report on over its own link.

// witnessEvery limits the reports about one gateway, whose clients may get a gap for each.
const witnessEvery = time.Second

// debt is the losses of one gateway that no witness knows yet.
type debt struct {
	partitions map[partition.ID]bool
	toldAt     time.Duration
}

// owe notes that a gateway may lack a message of a partition, and cannot be told now.
func (n *Node) owe(gateway *peer, id partition.ID) {
	if gateway == n.self || gateway.left || gateway.legacy {
		return
	}
	d := n.debts[gateway]
	if d == nil {
		d = &debt{partitions: map[partition.ID]bool{}}
		n.debts[gateway] = d
	}
	d.partitions[id] = true
}

// tellWitnesses sends the reports that are due, or all of them.
func (n *Node) tellWitnesses(all bool) {
	if len(n.debts) == 0 {
		return
	}
	now := n.host.Now()
	for _, gateway := range slices.SortedFunc(maps.Keys(n.debts), func(a, b *peer) int { return int(a.slot) - int(b.slot) }) {
		d := n.debts[gateway]
		if !all && now-d.toldAt < witnessEvery {
			continue
		}
		if len(d.partitions) == 0 {
			delete(n.debts, gateway)
			continue
		}
		if witness := n.witnessFor(gateway); witness != nil {
			w := writer{kindOwed}
			w.text(gateway.Name)
			n.send(witness, append(w, missedRecord(gateway.Epoch, slices.Sorted(maps.Keys(d.partitions)))[1:]...), true)
		}
		clear(d.partitions)
		d.toldAt = now
	}
}

// witnessFor returns the next member by name that responds, or nil.
func (n *Node) witnessFor(gateway *peer) *peer {
	at := slices.Index(n.sorted, n.self)
	for i := 1; i < len(n.sorted); i++ {
		if p := n.sorted[(at+i)%len(n.sorted)]; p != gateway && n.live.has(p.slot) && p.Link.Waiting() < suspectAfter {
			return p
		}
	}
	return nil
}

// onOwed passes a report on. If that fails, it is part of this node's own report when the link is back.
func (n *Node) onOwed(r *reader) {
	gateway, epoch := n.byName[r.text()], r.text()
	var ids []partition.ID
	for r.more() {
		ids = append(ids, r.partition())
	}
	if r.bad {
		return
	}
	for _, id := range ids {
		n.servedAt[id] = n.host.Now()
	}
	if gateway != nil && !gateway.legacy {
		n.send(gateway, missedRecord(epoch, ids), true)
	}
}
