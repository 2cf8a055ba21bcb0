package broker

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// beginBatch returns a batch for one task, which must call endBatch.
func (r *Relay) beginBatch(rcpt *receipt.Receipt) (b *relayBatch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := len(r.spare) - 1; last >= 0 {
		b, r.spare = r.spare[last], r.spare[:last]
	} else {
		b = &relayBatch{batch: r.p.newBatch()}
	}
	b.begin(r.p.Clock(), rcpt)
	return b
}

func (r *Relay) endBatch(b *relayBatch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spare = append(r.spare, b)
}

// Deliver gives messages to this node's connections. Only a task may call it. done is called
// when all outcomes are known, possibly by a loop, so it must not wait.
func (r *Relay) Deliver(bodies [][]byte, from routing.Source, done func([]message.Outcome, *routing.Counts, []routing.Counts)) {
	b := r.beginBatch(nil)
	defer r.endBatch(b)
	b.source.hop = HopFromFleet
	if from.Own {
		b.source.hop = HopHere
	}
	d := &delivery{results: make([]message.Outcome, len(bodies)), done: done, itemized: from.Itemized}
	for i, body := range bodies {
		if i == 0 || from.Itemized {
			b.switchReceipt(r.p.Receipts.OpenReserved())
			d.receipts = append(d.receipts, b.receipt)
		}
		d.results[i] = b.add(body, from)
		if b.receipt == nil { // too many are open
			d.results[i] = message.Unknown
		}
	}
	b.post()
	d.await()
}

// delivery is a call of Relay.Deliver whose outcomes the loops have yet to report.
type delivery struct {
	results  []message.Outcome
	receipts []*receipt.Receipt // one, or one for each message if itemized is set
	itemized bool
	settled  int // of receipts
	done     func([]message.Outcome, *routing.Counts, []routing.Counts)
}

// await calls done once no receipt has a pending item.
func (d *delivery) await() {
	for ; d.settled < len(d.receipts); d.settled++ {
		if r := d.receipts[d.settled]; r.Pending() > 0 {
			r.Then(d.await)
			return
		}
	}
	var sum routing.Counts
	var each []routing.Counts
	if d.itemized {
		each = make([]routing.Counts, 0, len(d.receipts))
	}
	for _, r := range d.receipts {
		c := r.Counts()
		r.Close()
		var counts routing.Counts
		copy(counts[:], c.Dropped[:])
		counts[push.DropNone], counts[routing.CountKept] = c.Delivered, c.Kept
		sum.Add(&counts)
		if d.itemized {
			each = append(each, counts)
		}
	}
	d.done(d.results, &sum, each)
}

// Presence updates a group's member list, and sends the frames for that to the members on this node.
// Only a task may call it.
func (r *Relay) Presence(u *message.RosterUpdate) {
	b := r.beginBatch(nil)
	defer r.endBatch(b)
	b.updateRoster(u)
	b.post()
}

// Gap tells the connections of some users and groups that they may lack a message, and notes that
// for clients that will resume. Only a task may call it.
func (r *Relay) Gap(missed func(partition.Name) bool) {
	b, p := r.beginBatch(nil), r.p
	defer r.endBatch(b)
	all := missed(0)
	p.Router.Logs.Each(func(log recent.Log) {
		if name := log.Status().Name; all || missed(p.Fleet.NameOf(!name.IsUser, []byte(name.Text))) {
			log.Interrupt()
		}
	})
	if all {
		b.toLoops(p.Router.Send(nil), 0)
	} else {
		for _, h := range p.Router.Handles(func(user []byte) bool { return missed(p.Fleet.NameOf(false, user)) }) {
			b.put(h.Loop(), reactor.Item{H: h})
		}
		for _, group := range p.Router.GroupNames() {
			if missed(p.Fleet.NameOf(true, []byte(group))) {
				b.toLoops(p.Router.Send([]byte(group)), 0)
			}
		}
	}
	for loop, items := range b.items { // a gap is never dropped while its loop runs
		for b.items[loop] = nil; len(items) > 0; p.rest(pauseMin) {
			if items = items[p.Loops.Post(loop, items):]; len(items) == 0 || p.Loops.Ended(loop) {
				break
			}
		}
	}
}

// CheckRepeats gives a gap for the messages that have arrived again, if their log may have lost them since their first
// arrival. Only a task may call it.
func (r *Relay) CheckRepeats(bodies [][]byte) {
	b, lost := r.beginBatch(nil), map[partition.Name]bool{}
	for _, body := range bodies {
		if _, valid := b.decode(body, routing.Source{}); valid && r.p.Router.Logs.Of(b.name()).MayLack(b.entryMark) {
			lost[r.p.Fleet.NameOf(!b.name().IsUser, []byte(b.name().Text))] = true
		}
	}
	r.endBatch(b)
	if len(lost) > 0 {
		r.Gap(func(name partition.Name) bool { return lost[name] })
	}
}

// Finished reports the outcomes of messages that were given to Fleet.Publish.
func (r *Relay) Finished(id uint32, messages []routing.Message, results []message.Outcome, counts *routing.Counts) {
	p := r.p
	p.reach.note(messages, counts)
	for reason, n := range counts {
		if n > 0 && reason == routing.CountKept {
			p.Receipts.Count(id, receipt.Kept, uint32(n))
		} else if n > 0 {
			p.Receipts.Count(id, push.DropReason(reason), uint32(n))
		}
	}
	var c Counts
	routed := uint32(0)
	for _, result := range results {
		if result&message.Unknown != 0 {
			continue // it stays pending
		}
		switch counter := receipt.CounterOf(result); counter {
		case push.DropNone:
			routed++
		case push.DropUnreachable, push.DropDuplicate:
			c.Dropped[counter]++
		case receipt.Kept:
			c.Kept++
			fallthrough
		default:
			c.Absent++
		}
	}
	if c.Dropped[push.DropUnreachable] > 0 {
		p.recordUnreached(id)
	}
	if int(routed) < len(results) {
		p.count(&c)
		p.Receipts.Settle(id, push.DropUnreachable, uint32(c.Dropped[push.DropUnreachable]))
		p.Receipts.Settle(id, push.DropDuplicate, uint32(c.Dropped[push.DropDuplicate]))
		p.Receipts.Settle(id, receipt.Kept, uint32(c.Kept))
		p.Receipts.Settle(id, receipt.Absent, uint32(c.Absent-c.Kept))
	}
	p.Receipts.Finish(id, routed)
}
