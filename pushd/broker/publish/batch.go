package publish

import (
	"math/rand/v2"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/teewire"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
)

// batch collects the items of some messages by loop, so that each loop is
// posted to once, and woken once, for all of them. It belongs to one goroutine.
type batch struct {
	p       *Publisher
	at      int64            // time of publish, ns
	receipt *receipt.Receipt // nil: nobody asks
	items   [][]reactor.Item // by loop
	handles []push.Handle
	text    []byte // see sum
	tally   Counts
	send    Send

	mark    uint64            // what the last message to a user is called on all nodes
	passed  []routing.Message // for the owners
	bodies  []byte            // of those
	relay   *Relay            // not nil: it comes from an owner
	here    bool              // it is for this node alone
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

func (p *Publisher) newBatch() *batch {
	return &batch{p: p, mark: rand.Uint64(), items: make([][]reactor.Item, p.Loops.Count()), history: history.Writer{Log: p.History}}
}

// begin starts a batch whose messages count as published now.
func (b *batch) begin(r *receipt.Receipt) {
	b.at, b.receipt, b.tally = b.p.Clock(), r, Counts{}
}

// add routes one parsed message to its users, its group or everybody.
func (b *batch) add(s *Send) {
	switch {
	case s.User.given():
		b.toUser(s, &s.User)
	case len(s.Users) > 0:
		for i := range s.Users {
			b.toUser(s, &s.Users[i])
		}
	default:
		b.toMany(s)
	}
}

func (b *batch) toUser(s *Send, user *Text) {
	b.measure(user.Val, nil)
	if b.p.stores(s) {
		b.store(s, user)
		return
	}
	if b.passes() {
		b.pass(s, user)
		return
	}
	msg, ok := b.message(s, user)
	if !ok {
		return
	}
	if b.relay == nil && b.p.Fleet != nil && !b.here {
		b.mark++
		s.mark = b.mark
	}
	handles, pos, o := b.p.Router.Route(user.Val, msg, s.mark, b.handles[:0])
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

func (b *batch) toMany(s *Send) {
	b.measure(nil, s.Group.Val)
	if b.p.stores(s) {
		b.store(s, nil)
		return
	}
	if b.passes() {
		b.pass(s, nil)
		return
	}
	msg, ok := b.message(s, nil)
	if !ok {
		return
	}
	b.tally.Published++
	o := router.Routed
	if b.toGroup(s.Group.Val, msg) == 0 {
		o = router.Absent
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

// found notes what became of a message on this node.
func (b *batch) found(user *Text, o router.Outcome) {
	switch {
	case b.relay != nil:
		b.relay.found(o)
	case user != nil:
		b.absent(o)
	}
}

// absent counts a user that no node has a connection of.
func (b *batch) absent(o router.Outcome) {
	switch o {
	case router.Kept:
		b.tally.Kept++
		fallthrough
	case router.Absent:
		b.tally.Absent++
	}
}

// toGroup leaves a message for the members of a group, or for everybody if it has
// no name: one item per loop that is concerned.
func (b *batch) toGroup(group []byte, msg slab.Ref) int {
	n := b.toLoops(group, msg)
	b.retain(msg, n)
	return n
}

// toLoops is toGroup without counting references. Without a message, the members get a gap.
func (b *batch) toLoops(group []byte, msg slab.Ref) (n int) {
	idx, place, on := b.p.Router.Send(group)
	it := reactor.Item{Kind: reactor.KindAll, Msg: msg, Pos: place}
	if len(group) > 0 {
		it.Kind, it.H = reactor.KindGroup, push.Handle(idx)
	}
	for loop := range b.items {
		if on.Has(loop) {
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
func (b *batch) drop(s *Send, user *Text, why push.DropReason) {
	b.tally.Dropped[why]++
	b.receipt.Count(why, 1)
	b.record(s, user, history.Dropped, why)
	if user == nil {
		return
	}
	b.p.refused.add(user.Val, why)
	if t := b.p.trace.Load(); t != nil {
		(*t)(user.Val, s, b.hop(), router.Absent, why)
	}
}

// message mirrors a message, and encodes the shared part of its frame, unless it
// is dropped: as a duplicate, or for want of memory.
func (b *batch) message(s *Send, user *Text) (slab.Ref, bool) {
	if b.mirrors() {
		b.mirror(s, user)
	}
	to := user
	if to == nil {
		to = &s.Group
	}
	meta := slab.Meta{At: b.at, Transit: b.transit, Class: s.Class}
	now := reactor.MS(b.at)
	if window := b.p.Knobs.DedupWindow.Get(); window > 0 && s.ID.given() {
		place, seen := b.p.dedup.remember(max(1, b.sum(to.Val, s.ID.Val)), now, uint32(window/time.Millisecond))
		if seen {
			b.drop(s, user, push.DropDuplicate)
			return 0, false
		}
		meta.ID = place
	}
	if s.TTL > 0 {
		meta.Deadline = max(1, reactor.MS(b.at+int64(s.TTL))) // 0 would be none
	}
	if s.Key.given() {
		meta.Key = max(1, uint32(b.sum(to.Val, s.Key.Val))) // replaces in a queue what has the same key and receiver
	}
	msg, tail, ok := b.p.Messages.New(s.tailLen(user), meta)
	if !ok {
		if meta.ID != 0 {
			b.p.dedup.forget(meta.ID, now)
		}
		b.drop(s, user, push.DropMemory)
		return 0, false
	}
	s.appendTail(tail[:0], user)
	return msg, true
}

// sum hashes two names; the zero byte and the length keep ("ab","c") from
// being ("a","bc").
func (b *batch) sum(x, y []byte) uint64 {
	b.text = append(append(append(b.text[:0], byte(len(x))), x...), y...)
	return b.p.secret.Sum(b.text)
}

// post hands what was collected to the loops and the other nodes. What has no room is
// offered again until wait is over, then dropped. It must be called holding a place of
// publish.concurrency, which it gives away while it waits.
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
		rest := items[b.p.Loops.Post(loop, items):]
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

// offer paces how often something is offered for which there is no room.
type offer struct {
	b     *batch
	wait  time.Duration
	until time.Time
	pause time.Duration
}

// again waits before the next time; false when there is none.
func (o *offer) again() bool {
	p := o.b.p
	if o.until.IsZero() {
		o.until = time.Now().Add(o.wait)
	}
	if !time.Now().Before(o.until) || p.draining.Load() {
		return false
	}
	o.pause = min(2*o.pause+pauseMin, pauseMax)
	p.rest(o.pause)
	return true
}

// The pauses between two offers to a full inbox.
const (
	pauseMin = 100 * time.Microsecond
	pauseMax = 10 * time.Millisecond
)

// refuse drops items that their loop's inbox did not take.
func (b *batch) refuse(loop int, items []reactor.Item) {
	if len(items) == 0 {
		return
	}
	for i := range items {
		b.recordRefused(items[i].Msg)
		b.p.Messages.Release(items[i].Msg)
		if items[i].Kind != reactor.KindSend {
			b.p.Router.Taken(loop, items[i].Pos)
		}
	}
	b.receipt.Settle(push.DropInboxFull, uint32(len(items)))
	b.tally.Dropped[push.DropInboxFull] += uint64(len(items))
}

// mirrors tells whether a tee reads.
func (b *batch) mirrors() bool { return b.p.Tap != nil && b.p.Tap.Active() }

// mirror gives a message to the tap, as it came: what is dropped here the
// reader of the tee is to drop by itself.
func (b *batch) mirror(s *Send, user *Text) {
	m := &b.mirrored
	*m = teewire.Message{At: b.at, Group: s.Group.Val, ID: s.ID.Val, Key: s.Key.Val, Class: byte(s.Class), TTL: s.TTL, Data: s.Data}
	if user != nil {
		m.User, m.Group = user.Val, nil
	}
	if s.breaks {
		b.scratch = append(b.scratch[:0], s.Data...)
		unbreak(b.scratch)
		m.Data = b.scratch
	}
	b.p.Tap.Publish(m)
}

// The tail of a data frame is the part that all its receivers share:
//
//	["id":"…",]["user":"…",|"group":"…",]"data":…}
//
// It never holds a line break, so that every transport can frame by lines.
const (
	tailID    = `"id":"`
	tailUser  = `"user":"`
	tailGroup = `"group":"`
	tailNext  = `",`
	tailData  = `"data":`
	tailEnd   = `}`
)

func fieldLen(name string, t *Text) int {
	if !t.given() {
		return 0
	}
	return len(name) + len(t.Raw) + len(tailNext)
}

// tailLen is the length of the tail for one user, for none if user is nil.
func (s *Send) tailLen(user *Text) int {
	n := fieldLen(tailID, &s.ID) + len(tailData) + len(s.Data) + len(tailEnd)
	if user != nil {
		return n + fieldLen(tailUser, user)
	}
	return n + fieldLen(tailGroup, &s.Group)
}

func appendField(dst []byte, name string, t *Text) []byte {
	if !t.given() {
		return dst
	}
	dst = append(dst, name...)
	dst = append(dst, t.Raw...) // scanned, hence a legal JSON string
	return append(dst, tailNext...)
}

// appendTail writes the tail into dst, which has room for tailLen bytes.
func (s *Send) appendTail(dst []byte, user *Text) []byte {
	dst = appendField(dst, tailID, &s.ID)
	if user != nil {
		dst = appendField(dst, tailUser, user)
	} else {
		dst = appendField(dst, tailGroup, &s.Group)
	}
	dst = append(dst, tailData...)
	start := len(dst)
	dst = append(dst, s.Data...)
	if s.breaks {
		unbreak(dst[start:])
	}
	return append(dst, tailEnd...)
}

// unbreak makes one line of a JSON value. Strings hold no raw control
// characters, so its line breaks are white space.
func unbreak(b []byte) {
	for i, c := range b {
		if c == '\n' || c == '\r' {
			b[i] = ' '
		}
	}
}
