package broker

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/pushfleet/pushfleet/internal/backoff"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/teewire"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// batch collects the items of some messages by loop, so that each loop is posted to and woken only once. It
// belongs to one goroutine.
type batch struct {
	p       *Broker
	at      int64            // time of publish, ns
	receipt *receipt.Receipt // nil if no publisher waits
	items   [][]reactor.Item // by loop
	handles []push.Handle
	text    []byte // see sum
	tally   Counts

	mark    uint64            // fleet-wide ID of the last message
	passed  []routing.Message // for the owners
	body    []byte            // for encoding a message in passed
	relay   *relayed          // set if the messages come from an owner
	here    bool              // the messages are for this node only
	corked  bool              // see Broker.Start
	patient bool              // see routing.Batch
	transit slab.Age          // of the message that the relay is adding

	token   string // of the publisher
	sole    bool   // the call has one message
	history history.Writer
	meter   *traffic.Meter // nil: the messages are not counted
	sampler traffic.Sampler

	mirrored teewire.Message // a local one would escape to the heap
	scratch  []byte
}

func (p *Broker) newBatch() *batch {
	return &batch{p: p, mark: rand.Uint64(), items: make([][]reactor.Item, p.Loops.Count()), history: history.Writer{Log: p.History}}
}

// begin starts a batch whose messages count as published now.
func (b *batch) begin(r *receipt.Receipt) { b.beginAt(b.p.Clock(), r) }

func (b *batch) beginAt(now int64, r *receipt.Receipt) {
	b.at, b.receipt, b.tally = now, r, Counts{}
}

// add routes one parsed message to its users, its groups or everybody.
func (b *batch) add(s *message.Message) {
	switch {
	case s.User.Given():
		b.toUser(s, &s.User)
	case len(s.Users) > 0:
		before := b.receipt.Counts()
		for i := range s.Users {
			if (i+1)%storeStep == 0 && b.p.stores(s) {
				b.keepPaceWithStore(&before)
			}
			b.toUser(s, &s.Users[i])
		}
	case len(s.Groups) > 0:
		for _, s.Group = range s.Groups {
			b.toMany(s)
		}
		s.Group = message.Text{}
	default:
		b.toMany(s)
	}
}

func (b *batch) toUser(s *message.Message, user *message.Text) {
	b.measure(user, &message.Text{})
	if b.relay == nil && push.IsTestUser(user.Val) {
		b.tally.Probes++
	}
	if b.p.stores(s) {
		b.store(s, user)
		return
	}
	b.countUnstored(s)
	if b.passes() {
		b.pass(s, user)
		return
	}
	msg, ok := b.encode(s, user)
	if !ok {
		return
	}
	var mark uint64
	switch {
	case b.relay != nil:
		mark = b.relay.mark
	case b.p.Fleet != nil && !b.here:
		b.mark++
		mark = b.mark
	}
	handles, pos, o := b.p.Router.Route(user.Val, msg, mark, b.handles[:0])
	b.handles = handles
	b.tally.Published++
	b.found(user, o)
	b.recordRouted(s, user, o)
	b.retain(msg, len(handles))
	for _, h := range handles {
		b.put(h.Loop(), reactor.Item{H: h, Msg: msg, Pos: pos})
	}
	if t := b.p.trace.Load(); t != nil {
		(*t)(user.Val, s, b.hop(), o, push.DropNone)
	}
}

func (b *batch) toMany(s *message.Message) {
	b.measure(&message.Text{}, &s.Group)
	if b.p.stores(s) {
		b.store(s, nil)
		return
	}
	b.countUnstored(s)
	if b.passes() {
		b.pass(s, nil)
		return
	}
	msg, ok := b.encode(s, nil)
	if !ok {
		return
	}
	if b.tally.Published++; s.Retain {
		b.keepLast(s) // first, so that a subscriber who misses the message finds the value
	}
	o := message.Routed
	msg, route := b.p.Router.SendLogged(s.Group.Val, msg, b.groupMark())
	if b.toGroup(route, msg) == 0 {
		o = message.Absent
		b.p.Router.Activity.Discount()
	}
	b.found(nil, o)
	b.recordRouted(s, nil, o)
}

func (b *batch) hop() Hop {
	if b.relay != nil && !b.relay.from.Own {
		return HopFromFleet
	}
	return HopHere
}

// found records the outcome of routing a message on this node.
func (b *batch) found(user *message.Text, o message.Outcome) {
	switch {
	case b.relay != nil:
		b.relay.results = append(b.relay.results, o)
	case user != nil:
		b.absent(o)
	case o == message.Absent:
		b.tally.Unheard++
	}
}

// absent counts a user who has no connection.
func (b *batch) absent(o message.Outcome) {
	switch o {
	case message.Kept:
		b.tally.Kept++
		fallthrough
	case message.Absent:
		b.tally.Absent++
	}
}

// groupMark names the next group message in the logs. A message that has not come through an owner gets a
// mark of this node, so the positions here then differ from those of other gateways.
func (b *batch) groupMark() uint64 {
	if b.relay != nil && b.relay.mark != 0 {
		return b.relay.mark
	}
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

// gapToGroup adds a gap for a group's members, or for everybody if the name is empty.
func (b *batch) gapToGroup(group []byte) {
	b.p.Router.Logs.Interrupt(group)
	b.toLoops(b.p.Router.SendGap(group), 0)
}

func (b *batch) toLoops(route router.Route, msg slab.Ref) (n int) {
	it := reactor.Item{Kind: reactor.KindAll, Msg: msg, Pos: route.Place}
	if !route.Everyone {
		it.Kind, it.H = reactor.KindGroup, reactor.ToGroup(route.Group, uint32(route.Tag))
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
	b.items[loop] = append(b.items[loop], it)
}

// drop counts a message that reaches no loop.
func (b *batch) drop(s *message.Message, user *message.Text, why push.DropReason) {
	b.tally.Dropped[why]++
	b.receipt.Count(why, 1)
	b.record(s, user, history.Dropped, why)
	if user == nil {
		if why == push.DropMemory && b.relay != nil && len(s.Group.Val) > 0 { // the other gateways have logged it
			b.p.Router.Logs.Interrupt(s.Group.Val)
		}
		return
	}
	b.p.refused.add(user.Val, why)
	if t := b.p.trace.Load(); t != nil {
		(*t)(user.Val, s, b.hop(), message.Absent, why)
	}
}

// encode mirrors a message and encodes the shared part of its frame. It returns false if the message is dropped as
// a duplicate or for lack of memory.
func (b *batch) encode(s *message.Message, user *message.Text) (slab.Ref, bool) {
	if b.mirrors() {
		b.mirror(s, user)
	}
	to, kind := user, targetUser
	if to == nil {
		to, kind = &s.Group, targetGroup
	}
	meta := slab.Meta{At: b.at, Transit: b.transit, Class: s.Class}
	now := reactor.MS(b.at)
	if window := b.p.Knobs.DedupWindow.Get(); window > 0 && s.ID.Given() {
		place, seen := b.p.dedup.remember(max(1, b.sum(to.Val, s.ID.Val)), kind, now, uint32(window/time.Millisecond))
		if seen {
			b.drop(s, user, push.DropDuplicate)
			return 0, false
		}
		meta.ID = place
	}
	if s.TTL > 0 {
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
		return 0, false
	}
	s.AppendTail(tail[:0], user)
	return msg, true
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

// post passes the batch to the loops and the other nodes. It retries full queues until wait is over, and then
// drops the rest. The caller holds a slot of publish.concurrency, which post gives up while it waits.
func (b *batch) post(wait time.Duration) {
	b.history.Flush() // before any later step is recorded
	o := offer{b: b, wait: wait}
	b.receipt.Expect(uint32(len(b.passed)))
	away := b.passOn(b.passed)
	for loop, items := range b.items {
		if len(items) == 0 {
			continue
		}
		b.receipt.Expect(uint32(len(items)))
		rest := items
		if b.corked {
			if rest = rest[b.p.Loops.Queue(loop, rest):]; len(rest) > 0 {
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
	for len(away) > 0 && o.again() {
		away = b.passOn(away)
	}
	b.refusePassed(away)
	b.history.Flush()
	b.receipt.Count(receipt.Absent, uint32(b.tally.Absent-b.tally.Kept))
	b.receipt.Count(receipt.Kept, uint32(b.tally.Kept))
	if b.relay != nil {
		b.tally.Published, b.tally.Absent, b.tally.Kept = 0, 0, 0 // the entry node counts them
	}
	b.p.count(&b.tally)
}

// offer is the backoff for full queues.
type offer struct {
	b     *batch
	wait  time.Duration
	until time.Time
	pause time.Duration
}

// again sleeps before the next attempt. It returns false if there is none.
func (o *offer) again() bool {
	p := o.b.p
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
		if items[i].Kind == reactor.KindGroup && message.Typed(b.p.Messages.Tail(items[i].Msg)) {
			group, _ := items[i].Group()
			b.p.Router.Rosters.Invalidate(b.p.Router.GroupName(group))
		}
		b.p.Messages.Release(items[i].Msg)
		if items[i].Kind != reactor.KindSend {
			b.p.Router.Activity.Dequeued(loop, items[i].Pos)
		}
	}
	b.receipt.Settle(push.DropInboxFull, uint32(len(items)))
	b.tally.Dropped[push.DropInboxFull] += uint64(len(items))
}

// mirrors reports whether a tee is active.
func (b *batch) mirrors() bool { return b.p.Tap != nil && b.p.Tap.Active() }

// mirror passes a message to the tap before any drop, because the tee's target applies its own limits.
func (b *batch) mirror(s *message.Message, user *message.Text) {
	m := &b.mirrored
	*m = teewire.Message{At: b.at, Group: s.Group.Val, ID: s.ID.Val, Key: s.Key.Val, Class: byte(s.Class), TTL: s.TTL, Data: b.oneLine(s)}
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

// measure counts a message to a user or a group for the rankings of users and applications.
func (b *batch) measure(user, group *message.Text) {
	if b.meter == nil {
		return
	}
	n := b.sampler.Weight(b.at)
	if n == 0 {
		return
	}
	app := ""
	if a := cmp.Or(b.p.Apps.Of(user.View()), b.p.Apps.Of(group.View())); a != nil {
		app = a.Name
	}
	b.meter.Sent(user.Val, app, n)
}
