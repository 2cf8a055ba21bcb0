package fleet

import (
	"encoding/binary"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Every node holds all last values. Each has a stamp, and of two copies the
// higher stamp wins. A node that is new, or was cut off, gets copies from the others when its links come up.
//
// A failure can also leave a change on only some of the other nodes. So after a link has failed or
// returned, each node sends its recent changes to the next node by name, which passes on those that it lacked.
const (
	kindRetained byte = 'V' // a value of package retained
	kindRing     byte = '4' // how many more nodes may get the record (2 bytes), then a kindRetained record

	// retainedSenders is how many nodes send each record, so that a large fleet does not flood a new node.
	retainedSenders = 3

	outagesMax = 4096
)

// repairs is guarded by the fleet's lock.
type repairs struct {
	outages map[string]time.Time // by node: since when its link has failed
	since   time.Time            // changes from then on are to go round the ring; zero if none are
	dueAt   time.Time
}

func ringRecord(hops int, record []byte) []byte {
	return append(binary.LittleEndian.AppendUint16([]byte{kindRing}, uint16(hops)), record...)
}

// copies yields the records of the selected last values. With hops, they go round the ring.
func (f *Fleet) copies(hops int, selected func(name string, stamp int64) bool) iter.Seq[[]byte] {
	wrap := func(record []byte) []byte {
		if hops > 0 {
			return ringRecord(hops, record)
		}
		return record
	}
	return func(yield func([]byte) bool) {
		for _, v := range f.router.Retained.All() {
			if selected(v.Group, v.Stamp) && !yield(wrap(v.Append(handover.Enc{kindRetained}))) {
				return
			}
		}
	}
}

// sendCopies returns false if the link fails or comes up again, which ends the round.
func (p *peer) sendCopies(round uint64, records iter.Seq[[]byte]) bool {
	for record := range records {
		for p.sharing.Load() == round && p.Stats().Bytes > p.f.Knobs.Bytes.Get()/4 { // leaves room for messages
			time.Sleep(10 * time.Millisecond)
			if !p.Stats().Up || errors.Is(p.Ready(), link.ErrSilent) {
				return false
			}
		}
		if p.sharing.Load() != round || p.Link.Send(record, true) != nil {
			return false
		}
	}
	return true
}

// share sends a node this node's share of the last values, in the background. The fleet's lock is held.
func (p *peer) share() {
	if since, failed := p.f.repairs.outages[p.node]; failed {
		delete(p.f.repairs.outages, p.node)
		p.f.repairSoon(since)
	}
	round := p.sharing.Add(1)
	go func() { // ends with the round
		senders := p.f.successors()
		p.sendCopies(round, p.f.copies(0, func(name string, _ int64) bool { return p.sends(name, senders) }))
	}()
}

// noteOutage is called when the link to a node has failed. The fleet's lock is held.
func (f *Fleet) noteOutage(node string, age time.Duration) {
	r := &f.repairs
	since := time.Now().Add(-age - 4*f.Knobs.Silence.Get()) // an idle link notices late, and the node may have been repairing
	if r.outages == nil || len(r.outages) >= outagesMax {
		r.outages = map[string]time.Time{}
	}
	if _, known := r.outages[node]; !known {
		r.outages[node] = since
	}
	f.repairSoon(since)
}

// repairSoon leaves time for the other links to fail or return, and for messages to be sent again.
func (f *Fleet) repairSoon(since time.Time) {
	r := &f.repairs
	if r.since.IsZero() || since.Before(r.since) {
		r.since = since
	}
	r.dueAt = time.Now().Add(f.Knobs.Silence.Get())
}

// repairIfDue starts the recent changes on their way round the ring. The fleet's lock is held.
func (f *Fleet) repairIfDue() {
	since := f.repairs.since
	if since.IsZero() || time.Now().Before(f.repairs.dueAt) {
		return
	}
	next := f.nextInRing()
	if next == nil {
		return
	}
	f.repairs.since = time.Time{}
	records := f.copies(len(*f.peers.Load()), func(_ string, stamp int64) bool { return stamp >= since.UnixMicro() })
	go func() { // ends with the round
		if !next.sendCopies(next.sharing.Load(), records) {
			f.do(func() { f.repairSoon(since) })
		}
	}()
}

// nextInRing returns the next reachable node by name, or nil.
func (f *Fleet) nextInRing() *peer {
	peers := f.reachable()
	if len(peers) == 0 {
		return nil
	}
	return peers[max(0, slices.IndexFunc(peers, func(p *peer) bool { return p.node > f.Node }))]
}

// onCopy handles both kinds of records.
func (f *Fleet) onCopy(record []byte) {
	hops := 0
	if record[0] == kindRing && len(record) > 3 {
		hops, record = int(binary.LittleEndian.Uint16(record[1:])), record[3:]
	}
	changed := false
	if record[0] == kindRetained {
		changed, _ = f.router.Retained.Merge(record[1:]) // other nodes send the value too
	}
	if !changed || hops == 0 {
		return
	}
	if next := f.nextInRing(); next != nil {
		next.put(ringRecord(hops-1, record), false)
	}
}

// sends reports whether this node is among the first senders of a name's record by rendezvous hashing. A node that
// reaches fewer senders only sends more.
func (p *peer) sends(name string, senders []*peer) bool {
	rank := func(node string) partition.Name { return partition.NameOf(true, []byte(node+"\n"+name)) }
	own, before := rank(p.f.Node), 0
	for _, other := range senders {
		if other != p && rank(other.node) > own {
			before++
		}
	}
	return before < retainedSenders
}
