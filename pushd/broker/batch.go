package broker

import (
	"math/rand/v2"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
)

// batch delivers messages to this node's connections. It collects their items by loop, so that each loop is posted to
// and woken only once. An intake fills it with the messages of a publisher, and a relayBatch with those of an owner.
// It belongs to one goroutine.
type batch struct {
	p          *Broker
	at         int64            // time of publish, ns
	published  int64            // see slab.Meta; of the message that is being added
	upload     time.Duration    // see Options.Upload
	receipt    *receipt.Receipt // nil if no publisher waits
	unexpected uint32           // items that the receipt does not expect yet
	source     source
	items      [][]reactor.Item // by loop
	mark       uint64           // see nextMark
	tally      Counts
	history    history.Writer

	// Reused memory.
	handles  []push.Handle
	text     []byte          // see sum
	mirrored teewire.Message // a local one would escape to the heap
	scratch  []byte
}

// source is how the history and the traces describe where a batch's messages come from.
type source struct {
	hop     Hop
	flags   history.Flags
	token   string // of the publisher
	arrival teewire.Arrival
}

func (p *Broker) newBatch() batch {
	return batch{p: p, mark: rand.Uint64(), items: make([][]reactor.Item, p.Loops.Count()), history: history.Writer{Log: p.History}}
}

// begin starts a batch whose messages count as published at a time.
func (b *batch) begin(now int64, r *receipt.Receipt) {
	b.at, b.published, b.upload = now, time.Now().UnixMicro(), 0
	b.receipt, b.unexpected = r, 0
	b.tally = Counts{}
}

// switchReceipt makes the outcomes of the following messages go to another receipt.
func (b *batch) switchReceipt(next *receipt.Receipt) {
	b.expect()
	b.receipt = next
}

// expect tells the receipt of the items that were added for it. It must precede posting them.
func (b *batch) expect() {
	if b.unexpected > 0 {
		b.receipt.Expect(b.unexpected)
		b.unexpected = 0
	}
}

// stamp returns the time from which other nodes count the age of a message.
func (b *batch) stamp(s *message.Message) uint64 {
	if s.Late > b.upload {
		return b.p.Transit.StampEvent(b.at, s.Late)
	}
	return b.p.Transit.Stamp(b.at - int64(b.upload))
}

// deliverToUser adds an encoded message for a user's connections. mark is its ID in the replay buffers, or 0.
func (b *batch) deliverToUser(s *message.Message, user *message.Text, msg slab.Ref, mark uint64) message.Outcome {
	handles, added, o := b.p.Router.Route(user.Val, msg, mark, b.handles[:0])
	b.handles = handles
	b.retain(msg, len(handles))
	for _, h := range handles {
		b.put(h.Loop(), reactor.Item{H: h, Msg: msg, Pos: uint32(added.Index), Skew: uint32(added.Position) - uint32(added.Index)})
	}
	if t := b.p.trace.Load(); t != nil {
		(*t)(user.Val, s, b.source.hop, o, push.DropNone)
	}
	return o
}

// deliverToMany logs an encoded message under a mark, and adds it for a group's members or for everybody.
func (b *batch) deliverToMany(s *message.Message, msg slab.Ref, mark uint64) message.Outcome {
	msg, route := b.p.Router.SendLogged(s.Group.Val, msg, mark)
	switch n := b.toGroup(route, msg); {
	case route.Repeat:
		return message.Duplicate
	case n == 0:
		return message.Absent
	}
	return message.Routed
}

// nextMark returns a fleet-wide ID for a message. If a group message has not come through an owner, each gateway
// gives it another one, so their positions differ.
func (b *batch) nextMark() uint64 {
	b.mark++
	return b.mark
}

// toGroup adds a message for a group's members, or for everybody: one item for each loop with a
// receiver. It returns the number of items.
func (b *batch) toGroup(route router.Route, msg slab.Ref) int {
	n := b.toLoops(route, msg)
	b.retain(msg, n)
	return n
}

func (b *batch) toLoops(route router.Route, msg slab.Ref) (n int) {
	it := reactor.Item{Kind: reactor.KindAll, H: reactor.ToGroup(route.Group, uint32(route.Tag)), Msg: msg}
	if !route.Everyone {
		it.Kind = reactor.KindGroup
	}
	for loop := range b.items {
		if route.On.Has(loop) {
			b.put(loop, it)
			n++
		}
	}
	return n
}

func (b *batch) retain(msg slab.Ref, n int) {
	switch {
	case n == 0:
		b.p.Messages.Release(msg)
	case n > 1:
		b.p.Messages.Retain(msg, int32(n-1))
	}
}

func (b *batch) put(loop int, it reactor.Item) {
	it.Receipt = b.receipt.ID()
	b.unexpected++
	b.items[loop] = append(b.items[loop], it)
}

// drop counts a message that reaches no loop.
func (b *batch) drop(s *message.Message, user *message.Text, why push.DropReason) {
	b.tally.Dropped[why]++
	b.receipt.Count(why, 1)
	b.record(s, user, history.Dropped, why)
	if user == nil {
		return
	}
	b.p.refused.add(user.Val, why)
	if t := b.p.trace.Load(); t != nil {
		(*t)(user.Val, s, b.source.hop, message.Absent, why)
	}
}

// encode mirrors a message and encodes the shared part of its frame. It drops a duplicate, or a message for which
// there is no memory, and then returns the reason. transit is the time that the message has spent on other nodes.
func (b *batch) encode(s *message.Message, user *message.Text, transit slab.Age) (slab.Ref, push.DropReason) {
	if b.mirrors() {
		b.mirror(s, user)
	}
	to, kind := user, targetUser
	if to == nil {
		to, kind = &s.Group, targetGroup
	}
	meta := slab.Meta{At: b.at, Published: b.published, Transit: transit, Class: s.Class}
	now := reactor.MS(b.at)
	if s.Chunk.IsFrame && b.noteChunk(s) {
		b.drop(s, user, push.DropDuplicate)
		return 0, push.DropDuplicate
	}
	if window := b.p.Knobs.DedupWindow.Get(); window > 0 && s.ID.Given() && !s.Chunk.IsFrame {
		place, seen := b.p.dedup.remember(max(1, b.sum(to.Val, s.ID.Val)), kind, now, uint32(window/time.Millisecond))
		if seen {
			b.drop(s, user, push.DropDuplicate)
			return 0, push.DropDuplicate
		}
		meta.ID = place
	}
	if s.TTL > 0 && s.TTL <= message.QueueTTLMax {
		meta.Deadline = max(1, reactor.MS(b.at+int64(s.TTL))) // 0 would be none
	}
	if s.Key.Given() {
		meta.Key = b.coalescingKey(kind, to.Val, s.Key.Val)
	}
	msg, tail, ok := b.p.Messages.New(s.TailLen(user), meta)
	if !ok {
		if meta.ID != 0 {
			b.p.dedup.forget(meta.ID, now)
		}
		b.drop(s, user, push.DropMemory)
		return 0, push.DropMemory
	}
	s.AppendTail(tail[:0], user)
	return msg, push.DropNone
}

// coalescingKey is equal for messages with the same key and target, which replace each other in a queue. It is never 0.
func (b *batch) coalescingKey(kind targetKind, to, key []byte) uint32 {
	hash := b.sum(to, key)
	if kind == targetGroup {
		hash = ^hash
	}
	return max(1, uint32(hash))
}

// sum hashes two names. The length prefix keeps ("ab","c") apart from ("a","bc").
func (b *batch) sum(x, y []byte) uint64 {
	b.text = append(append(append(b.text[:0], byte(len(x))), x...), y...)
	return b.p.secret.Sum(b.text)
}

// post passes the batch to the loops. It retries full queues for publish.inbox_wait, and then drops the rest.
// The caller holds a slot of publish.concurrency, which post gives up while it waits.
func (b *batch) post() {
	o := b.beginPost()
	b.postItems(&o, false)
	b.endPost()
}

func (b *batch) beginPost() offer {
	b.history.Flush() // before any later step is recorded
	b.expect()
	return offer{p: b.p, wait: b.p.Knobs.InboxWait.Get()}
}

// postItems wakes a loop only for a full queue if corked is set; see Broker.Start.
func (b *batch) postItems(o *offer, corked bool) {
	for loop, items := range b.items {
		if len(items) == 0 {
			continue
		}
		rest := items
		if corked {
			rest = rest[b.p.Loops.Queue(loop, rest):]
			if len(rest) > 0 {
				b.p.Loops.Flush(loop)
			}
		}
		if len(rest) > 0 {
			rest = rest[b.p.Loops.Post(loop, rest):]
		}
		for len(rest) > 0 && o.again() {
			rest = rest[b.p.Loops.Post(loop, rest):]
		}
		b.refuse(loop, rest)
		b.items[loop] = items[:0]
	}
}

func (b *batch) endPost() {
	b.history.Flush()
	b.p.count(&b.tally)
}

// offer is the backoff for full queues.
type offer struct {
	p     *Broker
	wait  time.Duration
	until time.Time
	pause time.Duration
}

// again sleeps before the next attempt. It returns false if there is none.
func (o *offer) again() bool {
	p := o.p
	if o.until.IsZero() {
		o.until = time.Now().Add(o.wait)
	}
	if !time.Now().Before(o.until) || p.draining.Load() {
		return false
	}
	o.pause = backoff.Next(o.pause, pauseMin, pauseMax)
	p.rest(o.pause)
	return true
}

// Limits of the pause between two attempts to post to a full queue.
const (
	pauseMin = 100 * time.Microsecond
	pauseMax = 10 * time.Millisecond
)

// refuse drops items that their loop's queue did not take.
func (b *batch) refuse(loop int, items []reactor.Item) {
	if len(items) == 0 {
		return
	}
	for i := range items {
		b.recordRefused(items[i].Msg)
		group, _ := items[i].Group()
		if items[i].Kind == reactor.KindGroup && message.Typed(b.p.Messages.Tail(items[i].Msg)) {
			b.p.Router.Rosters.Invalidate(b.p.Router.GroupName(group))
		}
		b.p.Messages.Release(items[i].Msg)
		if items[i].Kind != reactor.KindSend {
			b.p.Router.Dequeued(loop, group)
		}
		b.p.Receipts.Settle(items[i].Receipt, push.DropInboxFull, 1)
	}
	b.tally.Dropped[push.DropInboxFull] += uint64(len(items))
}

// mirrors reports whether a tee is active.
func (b *batch) mirrors() bool { return b.p.Tap != nil && b.p.Tap.Active() }

// mirror passes a message to the tap before any drop, because the tee's target applies its own limits.
func (b *batch) mirror(s *message.Message, user *message.Text) {
	m := &b.mirrored
	*m = teewire.Message{At: b.at, Group: s.Group.Val, ID: s.ID.Val, Key: s.Key.Val, Class: byte(s.Class), TTL: s.TTL, Data: b.oneLine(s), Arrival: b.source.arrival}
	if s.Chunk.IsFrame { // the target gets a plain message, which must not count as a duplicate
		m.ID = nil
	}
	if user != nil {
		m.User, m.Group = user.Val, nil
	}
	b.p.Tap.Publish(m)
}

// oneLine returns a message's data without line breaks. The result is valid until the next use of b.scratch.
func (b *batch) oneLine(s *message.Message) []byte {
	if !s.Multiline() {
		return s.Data
	}
	b.scratch = s.AppendData(b.scratch[:0])
	return b.scratch
}
