package routing

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// The entry node is responsible for a message until all gateways have confirmed it:
//
//   - If the owner fails, the entry node sends the message again through the next owner.
//   - If the owner cannot reach a gateway, it bounces the message, and the entry node sends it to that
//     gateway directly. The owner then bounces all later messages of that entry node for the gateway
//     too, until the entry node has no flight left that they could overtake.
//   - If the entry node cannot reach the gateway either, it tells the publisher, and keeps a marker.
//
// So on every path a partition's messages arrive in order, and a gateway knows repeats by their numbers.

// flight is one attempt to send some messages through an owner.
type flight struct {
	of         *publication
	owner      *peer
	messages   []Message
	partitions []partition.ID

	requests int     // to the owner and to gateways, without an answer
	answer   *Answer // of the owner; nil if that request has failed
	direct   []directAnswer

	sending int      // direct deliveries that have not ended
	awaited []uint64 // serials of the owner's await records, which are answered when sending reaches 0
}

// directAnswer is the answer of a gateway that got some messages of a flight directly.
type directAnswer struct {
	*Answer
	which []int
}

// resendSilences is the age, in units of Limits.Silence, beyond which a message is not sent again.
const resendSilences = 10

func (en *entry) launch(owner *peer, p *publication, messages []Message) {
	f := &flight{of: p, owner: owner, messages: messages, partitions: make([]partition.ID, len(messages)), requests: 1}
	for i := range messages {
		f.partitions[i] = messages[i].To.Partition()
	}
	b := en.batchOf(p, messages)
	b.drained = owner.flights == 0
	owner.flights++
	b.Serial = en.requests.register(&request{to: owner, partitions: f.partitions, flight: f, done: func(a *Answer) {
		if a != nil && len(a.Results) == len(messages) {
			f.answer = a
			en.losses.markOmitted(f, en.statuses.omittedBy(owner))
		} else {
			en.drain(owner)
		}
		en.endRequestOf(f)
	}})
	en.sendBatch(owner, kindPublish, &b, nil)
}

func (en *entry) batchOf(p *publication, messages []Message) Batch {
	return Batch{Patient: p.Patient, Itemized: p.Itemized && p.several, Messages: messages, origin: en.origin, floor: en.floor(), sent: en.host.Stamp()}
}

// drain holds further messages for an owner until its current flights have ended.
func (en *entry) drain(owner *peer) {
	if owner.drainingSince == 0 {
		owner.drainingSince = en.host.Now()
	}
}

func (en *entry) endRequestOf(f *flight) {
	f.requests--
	if f.requests > 0 {
		return
	}
	f.owner.flights--
	if f.owner.flights == 0 && f.owner.drainingSince != 0 {
		f.owner.drainingSince, en.releaseDue = 0, true
	}
	switch {
	case f.answer != nil:
		for _, direct := range f.direct {
			f.answer.addCounts(direct.Answer, direct.which, len(f.messages))
		}
		en.finishMessages(f.of, f.messages, f.answer)
	case en.host.Now()-f.of.at < resendSilences*en.host.Limits().Silence:
		en.resent += uint64(len(f.messages))
		for _, m := range f.messages {
			m.rerouted = true
			en.held = append(en.held, heldMessage{m, f.of})
		}
		en.releaseDue = true
	default:
		en.abandon(f.of, f.messages)
	}
}

// abandon gives up messages that any gateway may lack.
func (en *entry) abandon(p *publication, messages []Message) {
	for _, gateway := range en.sorted {
		en.losses.markLost(gateway, messages)
	}
	en.finishMessages(p, messages, &Answer{Results: slices.Repeat([]message.Outcome{message.Unreachable}, len(messages))})
}

func (en *entry) abandonHeld() { en.takeHeld(func(*Message) bool { return true }, en.abandon) }

// bounce is the owner's part. It returns some messages of a batch, given by their indexes, to the entry node.
func (ow *owner) bounce(f *fanOut, gateway *peer, which []int) {
	f.from.bypassed.put(gateway.slot, true)
	gateway.bouncedAt = ow.host.Now()
	w := writer{kindBounce}
	w.uint(f.batch.Serial)
	w.text(gateway.Name)
	w.bool(!gateway.state.Down())
	for _, i := range which {
		f.batch.Messages[i].ID = 0 // a retry by the publisher must go out again
		w.uint(uint64(i))
	}
	ow.send(f.from, w, true)
	ow.awaitBounce(f, gateway)
}

// awaitBounce asks the entry node to report the end of the direct delivery, if it can. A slow link can delay that
// delivery for many seconds, and a recall must not overtake it.
func (ow *owner) awaitBounce(f *fanOut, gateway *peer) {
	entry := f.from
	if entry.state.Down() || ow.byName[entry.Name] != entry || !entry.greeted {
		return
	}
	gateway.bouncing++
	w := writer{kindAwait}
	w.uint(ow.requests.ask(entry, nil, func(*Answer) {
		gateway.bouncing--
		gateway.bouncedAt = ow.host.Now() // a marker may follow
	}))
	w.uint(f.batch.Serial)
	ow.send(entry, w, false)
}

func (en *entry) onAwait(from *peer, r *reader) {
	serial, q := r.Uint(), en.requests.find(r.Uint())
	switch {
	case r.Failed():
	case q != nil && q.to == from && q.flight != nil && q.flight.sending > 0:
		q.flight.awaited = append(q.flight.awaited, serial)
	default:
		en.sendAnswer(from, &Answer{Serial: serial}, false)
	}
}

func (en *entry) endDirectDelivery(f *flight) {
	f.sending--
	if f.sending == 0 {
		for _, serial := range f.awaited {
			en.sendAnswer(f.owner, &Answer{Serial: serial}, false)
		}
		f.awaited = nil
	}
	en.endRequestOf(f)
}

func (en *entry) onBounce(from *peer, r *reader) {
	q, gateway, reachable := en.requests.find(r.Uint()), en.byName[r.Text()], r.Bool()
	if q == nil || q.to != from || q.flight == nil {
		return
	}
	var which []int
	for r.More() {
		i := r.Uint()
		if i >= uint64(len(q.flight.messages)) {
			r.Fail()
		}
		which = append(which, int(i))
	}
	if r.Failed() {
		return
	}
	if reachable {
		en.drain(from)
	}
	en.sendDirectly(q.flight, gateway, which)
}

// sendDirectly sends bounced messages to their gateway, which is nil if it is not a member here.
func (en *entry) sendDirectly(f *flight, gateway *peer, which []int) {
	b := en.batchOf(f.of, pick(f.messages, which))
	done := func(a *Answer) {
		for k, i := range which {
			f.messages[i].result |= a.result(k)
		}
		if a == nil {
			en.losses.markLost(gateway, b.Messages)
		} else {
			f.direct = append(f.direct, directAnswer{a, which})
		}
		en.endDirectDelivery(f)
	}
	f.requests++
	f.sending++
	if gateway == nil || gateway.state.Down() || !gateway.greeted || gateway != en.self && gateway.Link.Full() {
		done(nil)
		return
	}
	en.resent += uint64(len(which))
	b.routed = b.sent
	b.Serial = en.requests.ask(gateway, f.partitions, done)
	en.sendBatch(gateway, kindDeliver, &b, nil)
}

// stalledOwners returns the owners whose drain takes much longer than a failing link would. Their flights must fail.
func (en *entry) stalledOwners(now, silence time.Duration) (stalled []*peer) {
	for _, p := range en.sorted {
		if p.drainingSince != 0 && now-p.drainingSince > 2*silence {
			p.drainingSince = now
			stalled = append(stalled, p)
		}
	}
	return stalled
}
