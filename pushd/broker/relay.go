package broker

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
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
func (r *Relay) Deliver(bodies [][]byte, from routing.Source, done func([]message.Outcome, *routing.Counts)) {
	rcpt := r.p.Receipts.OpenReserved()
	b := r.beginBatch(rcpt)
	defer r.endBatch(b)
	b.source.hop = HopFromFleet
	if from.Own {
		b.source.hop = HopHere
	}
	results := make([]message.Outcome, len(bodies))
	for i, body := range bodies {
		results[i] = b.add(body, from)
	}
	b.post()
	if rcpt == nil { // too many are open
		done(slices.Repeat([]message.Outcome{message.Unknown}, len(bodies)), &routing.Counts{})
		return
	}
	rcpt.Then(func() {
		c := rcpt.Counts()
		rcpt.Close()
		var counts routing.Counts
		copy(counts[:], c.Dropped[:])
		counts[push.DropNone], counts[routing.CountKept] = c.Delivered, c.Kept
		done(results, &counts)
	})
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
func (r *Relay) Gap(missed func(partition.Name) bool, emptyGroups []string) {
	b, p := r.beginBatch(nil), r.p
	defer r.endBatch(b)
	if missed(0) {
		b.gapToGroup(nil)
	} else {
		for _, h := range p.Router.Interrupt(func(user []byte) bool { return missed(p.Fleet.NameOf(false, user)) }) {
			b.put(h.Loop(), reactor.Item{H: h})
		}
		for _, group := range append(p.Router.GroupNames(), emptyGroups...) {
			if missed(p.Fleet.NameOf(true, []byte(group))) {
				b.gapToGroup([]byte(group))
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
