package broker

import (
	"errors"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// relayed is the state of a batch whose messages come from an owner.
type relayed struct {
	results    []message.Outcome
	from       routing.Source
	message    message.Message // being added
	mark       uint64          // its ID in the replay buffers of all nodes; 0 if it has none
	retainedAt int64           // see retained.Value.Stamp
}

// beginBatch returns a batch for one task, which must call endBatch.
func (r *Relay) beginBatch(rcpt *receipt.Receipt) (b *batch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := len(r.spare) - 1; last >= 0 {
		b, r.spare = r.spare[last], r.spare[:last]
	} else {
		b = r.p.newBatch()
		b.relay = &relayed{}
	}
	b.begin(rcpt)
	return b
}

func (r *Relay) endBatch(b *batch) {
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
	state := b.relay
	state.results, state.from = make([]message.Outcome, 0, len(bodies)), from
	for n, body := range bodies {
		if !b.addRelayed(body) || len(state.results) == n {
			state.results = append(state.results[:n], message.Routed) // the counts say why it reached nobody
		}
	}
	results := state.results
	b.post(b.p.Knobs.InboxWait.Get())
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
	b.post(b.p.Knobs.InboxWait.Get())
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
	for loop, items := range b.items { // a gap is never dropped while the node serves
		for b.items[loop] = nil; len(items) > 0; p.rest(pauseMin) {
			if items = items[p.Loops.Post(loop, items):]; len(items) == 0 || r.isClosed() {
				break
			}
		}
	}
}

// Finished reports the outcomes of messages that were given to Fleet.Publish.
func (r *Relay) Finished(id uint32, results []message.Outcome, counts *routing.Counts) {
	p := r.p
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

// addRelayed publishes one message. It returns false if the body is invalid.
func (b *batch) addRelayed(body []byte) bool {
	r := b.relay
	s := &r.message
	s.Reset()
	r.mark = 0
	way := transit.Way{Sent: r.from.Sent, Routed: r.from.Routed}
	f := handover.Read(body)
	for f.Next() {
		switch f.Num {
		case fieldUser:
			s.User = readText(s, &f)
		case fieldGroup:
			s.Group = readText(s, &f)
		case fieldID:
			s.ID = readText(s, &f)
		case fieldKey:
			s.Key = readText(s, &f)
		case fieldClass:
			s.Class = push.Class(min(f.Uint, uint64(push.ClassCount)-1))
		case fieldTTL:
			s.TTL = time.Duration(min(f.Uint, uint64(message.TTLMax/time.Millisecond))) * time.Millisecond
		case fieldData:
			s.Data = f.Raw
		case fieldLabels:
			cut := len(s.Data) - int(min(f.Uint, uint64(len(s.Data))))
			s.Data, f.Err = s.Data[:cut], s.ParseLabels(s.Data[cut:])
		case fieldRetained:
			s.Retain, r.retainedAt = true, f.Int()
		case fieldMark:
			r.mark = f.Uint
		case fieldPublished:
			way.Published = f.Uint
		default:
			f.Skip()
		}
	}
	if f.Err != nil || len(s.Data) == 0 {
		return false
	}
	if b.p.takeTest(s.User.Val, s.Data, 0) {
		return true
	}
	b.transit = slab.AgeOf(b.p.Transit.Arrived(way, b.at))
	b.add(s)
	return true
}

// readText decodes a string field of a message from another node.
func readText(m *message.Message, f *handover.Fields) message.Text {
	t, ok := m.Unescape(f.Raw)
	if !ok {
		f.Err = errBadString
	}
	return t
}

var errBadString = errors.New("a string has an invalid escape")
