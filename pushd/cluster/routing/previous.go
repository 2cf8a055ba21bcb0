package routing

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// This file has what a rolling upgrade from release 0.3.0 needs, and does nothing in other fleets. That
// release neither drops repeats nor takes detours. While a member runs it, a message whose owner fails is
// given up at once, and news for an unreachable member goes through a third node, the witness.
const (
	kindMissed  byte = 'M' // markers: the receiver's epoch, partitions
	kindOwed    byte = 'G' // a gateway, and the values of a missed record for it
	kindCutOff  byte = '1' // an owner, a gateway that cannot reach it, the gateway's epoch, the serial of its last hello
	kindSingle  byte = 'm' // one message; release 0.3.0 sends it to a gateway that owns no partitions
	kindOutcome byte = 'o' // the response to such messages
)

// witnessEvery limits the reports about one gateway, whose clients may get a gap for each.
const witnessEvery = time.Second

type previousRelease struct {
	*peers

	running     set // the members that run it
	unwitnessed set // gateways with markers that no witness has
	witnessedAt time.Duration
	abandonedAt map[partition.ID]time.Duration // for Message.rerouted, on which its gateways rely

	singles []Message // of one batch, not delivered yet
	ticket  Ticket
}

func (pv *previousRelease) noteRelease(p *peer)    { pv.running.put(p.slot, p.previous) }
func (pv *previousRelease) noteLoss(gateway *peer) { pv.unwitnessed.put(gateway.slot, true) }
func (pv *previousRelease) mixed() bool            { return pv.running.intersects(pv.gateways) }

func (pv *previousRelease) noteAbandoned(id partition.ID) { pv.abandonedAt[id] = pv.host.Now() }

func (pv *previousRelease) wasAbandoned(id partition.ID) bool {
	at, ok := pv.abandonedAt[id]
	return ok && pv.mixed() && pv.host.Now()-at < lateMax
}

func (n *Node) handlePrevious(kind byte, from *peer, r *reader) {
	switch kind {
	case kindMissed:
		n.gateway.applyMarkers(readMissed(r, n.self, n.host.Now()))
	case kindOwed:
		n.losses.onOwed(r)
	case kindCutOff:
		gateway := n.previous.onCutOff(from, r)
		if gateway != nil {
			since := n.host.Now() - n.host.Limits().Silence
			n.losses.markOutdated(gateway, outage{since, since})
			n.owner.forgetGateway(gateway)
		}
	case kindSingle:
		n.previous.onSingle(from, r.Rest())
	}
}

// appendMissed writes markers in the form of release 0.3.0.
func appendMissed(w writer, m *markers) []byte {
	w.text("") // for any epoch
	for _, id := range m.allPartitions() {
		w.partition(id)
	}
	return w
}

func readMissed(r *reader, gateway *peer, now time.Duration) (m markers) {
	if epoch := r.Text(); epoch != "" && epoch != gateway.Epoch {
		return m
	}
	for r.More() {
		m.addPartition(r.partition(), always, now)
	}
	return m
}

func (pv *previousRelease) tick(now time.Duration) {
	if now-pv.witnessedAt >= witnessEvery {
		pv.witnessedAt = now
		pv.tellWitnesses()
	}
}

// tellWitnesses gives a witness the news for each member that does not respond.
func (pv *previousRelease) tellWitnesses() {
	if !pv.mixed() {
		return
	}
	for _, p := range pv.sorted {
		pv.reportCutOff(p)
		if !pv.unwitnessed.has(p.slot) || !p.state.Unresponsive() || p.state.Left() {
			continue
		}
		m, witness := p.unconfirmed(), pv.witness()
		if m.count() > 0 && witness != nil {
			pv.unwitnessed.put(p.slot, false)
			w := writer{kindOwed}
			w.text(p.Name)
			pv.send(witness, appendMissed(w, &m), true)
		}
	}
}

func (pv *previousRelease) witness() *peer {
	return pv.nextLive(func(p *peer) bool { return !p.state.Unresponsive() })
}

func (ls *losses) onOwed(r *reader) {
	ls.noteRouted(0, false, ls.host.Now())
	gateway := ls.byName[r.Text()]
	if gateway != nil {
		gateway.markers.merge(readMissed(r, gateway, ls.host.Now()))
		ls.sendMarkers(gateway)
	}
}

// reportCutOff tells an owner that is down not to rely on this gateway's subscriptions. The record is
// repeated, because it is not confirmed.
func (pv *previousRelease) reportCutOff(owner *peer) {
	if !owner.state.Down() || owner.state.Left() || pv.self.state.Left() || !pv.mixed() {
		return
	}
	if witness := pv.witness(); witness != nil {
		pv.send(witness, cutOffRecord(owner.Name, pv.self.Name, pv.self.Epoch, owner.helloSent), true)
	}
}

func cutOffRecord(owner, gateway, epoch string, hello uint64) []byte {
	w := writer{kindCutOff}
	w.text(owner)
	w.text(gateway)
	w.text(epoch)
	w.uint(hello)
	return w
}

// onCutOff is the part of the witness and of the owner. It returns a gateway on whose subscriptions this owner
// must no longer rely, or nil.
func (pv *previousRelease) onCutOff(from *peer, r *reader) *peer {
	owner, name, epoch, hello := pv.byName[r.Text()], r.Text(), r.Text(), r.Uint()
	gateway := pv.byName[name]
	switch {
	case r.Failed() || owner == nil || gateway == pv.self:
	case owner != pv.self:
		if from == gateway {
			pv.send(owner, cutOffRecord(owner.Name, name, epoch, hello), true)
		}
	default:
		pv.view.Heard(name)
		// A record about an earlier hello is late: the gateway has followed again since.
		if gateway != nil && epoch == gateway.Epoch && (gateway.state.Down() || hello == gateway.helloReceived) {
			return gateway
		}
	}
	return nil
}

// The fields of single messages and their outcomes. The fields of a message's body follow.
const (
	fieldNumber = iota + 1
	fieldBatch
	fieldNumbers // the first, then the differences
	fieldResults // 0 routed, 1 absent, 2 buffered for replay
	fieldCounts  // pairs of a drop reason and a number of connections

	reasonPending = 255
)

func (pv *previousRelease) onSingle(from *peer, body []byte) {
	var v [fieldBatch + 1]uint64
	for f := handover.Read(body); f.Next() && f.Num < len(v); {
		v[f.Num] = f.Uint
	}
	if from != pv.ticket.from || v[fieldBatch] != pv.ticket.serial {
		pv.deliverSingles()
		pv.ticket = Ticket{from: from, serial: v[fieldBatch]}
	}
	pv.ticket.singles = append(pv.ticket.singles, v[fieldNumber])
	pv.singles = append(pv.singles, Message{Body: body})
}

// deliverSingles must be called before any other kind of record is handled.
func (pv *previousRelease) deliverSingles() {
	if len(pv.singles) > 0 {
		pv.host.Deliver(pv.ticket, pv.singles)
		pv.ticket, pv.singles = Ticket{}, nil
	}
}

func outcomeRecord(numbers []uint64, results []message.Outcome, counts *Counts) []byte {
	for i := len(numbers) - 1; i > 0; i-- {
		numbers[i] -= numbers[i-1]
	}
	var codes, pairs []uint64
	for _, r := range results {
		switch {
		case r&message.Routed != 0:
			codes = append(codes, 0)
		case r&message.Kept != 0:
			codes = append(codes, 2)
		default:
			codes = append(codes, 1)
		}
	}
	for reason, count := range counts[:CountKept] {
		if count > 0 {
			pairs = append(pairs, uint64(reason), count)
		}
	}
	if results[0]&message.Unknown != 0 {
		pairs = append(pairs, reasonPending, 1)
	}
	e := handover.Enc{kindOutcome}
	e.List(fieldNumbers, numbers...)
	e.List(fieldResults, codes...)
	e.List(fieldCounts, pairs...)
	return e
}
