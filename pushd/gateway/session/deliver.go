package session

import (
	"runtime"
	"slices"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
)

// walk is a broadcast or group send under way on this loop: one inbox item
// that becomes a message for each receiver, a slice at a time, so that other
// work is not held up.
type walk struct {
	msg     slab.Ref       // 0: there is only word of a stored one, or the receivers get a gap
	stored  uint64         // its position in the inbox; 0 none
	index   grouplog.Index // in the group's log; 0 none
	receipt uint32
	group   uint32
	cursor  uint32
	queued  uint32 // connections that have it so far
	all     bool
	polls   map[push.Handle]bool // that have it
	until   uint32               // slots that existed when an all-walk began
}

// delivery brings what comes by the inbox to the queues of its receivers.
type delivery struct {
	*records
	out     *output
	members *membership
	mail    *mail
	replays *groupReplays
	walks   []walk
	paid    int64 // ns clock until which the budget of broadcasts is spent
	pace    int64 // broadcast.rate_max that paid was reckoned with
	settle  settling
	gapped  map[push.Handle]bool // by the walks under way
}

// settling sums up what became of consecutive items of one receipt.
type settling struct {
	id     uint32
	reason push.DropReason
	n      uint32
}

// emptyPerStep bounds how many free slots one step may skip.
const emptyPerStep = 8192

func (d *delivery) startWalk(it *reactor.Item) {
	w := walk{msg: it.Msg, receipt: it.Receipt, all: it.Kind == reactor.KindAll, until: d.slots.High(), cursor: 1}
	tag := uint32(0)
	if !w.all {
		w.group, tag = it.Group()
		w.cursor = 0
	}
	if it.Kind == reactor.KindStoredGroup {
		w.stored, w.receipt = it.StoredSeq(), 0
	} else {
		d.Router.Taken(d.Loop.Index, it.Pos)
	}
	if d.slots.Live() == 0 {
		d.endWalk(&w) // nobody to wait for; the loop may be about to end
		return
	}
	if tag != 0 && !d.orderWalk(&w, grouplog.Tag(tag)) {
		d.endWalk(&w)
		return
	}
	d.walks = append(d.walks, w)
}

// orderWalk first starts the walks for earlier messages of a group's log that have not reached this
// loop. It returns false for a message that was delivered in that way.
func (d *delivery) orderWalk(w *walk, tag grouplog.Tag) bool {
	log := d.Router.LogOf(w.group)
	if log == nil {
		return true
	}
	step := log.Walk(d.Loop.Index, tag)
	if step.Late && w.receipt != 0 {
		d.Receipts.Count(w.receipt, push.DropNone, d.members.groups.Size(w.group))
	}
	if w.index = step.Index; step.Gap {
		d.walks = append(d.walks, walk{group: w.group})
	}
	for i, msg := range step.Earlier {
		d.walks = append(d.walks, walk{msg: msg, group: w.group, index: w.index - grouplog.Index(len(step.Earlier)-i)})
	}
	return !step.Late
}

// walking reports whether an ordinary message to a group has yet to reach some members.
func (d *delivery) walking(group uint32) bool {
	return slices.ContainsFunc(d.walks, func(w walk) bool { return w.group == group && w.stored == 0 })
}

// stepWalks gives each walk under way one slice.
func (d *delivery) stepWalks() {
	rate := d.Knobs.BroadcastRate.Get()
	if rate != d.pace {
		d.pace, d.paid = rate, 0 // what was owed at another rate would hold the new one up
	}
	if len(d.walks) == 0 || d.paid > d.Loop.Now() {
		return
	}
	// With as many loops as processors nothing else would run meanwhile.
	runtime.Gosched()
	slice := int(d.Knobs.BroadcastSlice.Get())
	served, left, stored := 0, d.walks[:0], false
	for i := range d.walks {
		w := &d.walks[i]
		if w.stored != 0 && stored { // these have an order
			left = append(left, *w)
			continue
		}
		stored = stored || w.stored != 0
		n, done := d.step(w, slice)
		served += n
		if done {
			d.endWalk(w)
		} else {
			left = append(left, *w)
		}
	}
	if d.walks = left; len(left) == 0 {
		d.gapped = nil
	}
	if rate > 0 {
		share := float64(rate) / float64(max(1, d.Loop.Loops))
		// An idle loop looks again at the next tick: what is due until then adds up.
		d.paid = max(d.paid, d.Loop.Now()-int64(d.Loop.TickEvery())) + int64(float64(served)/share*1e9)
	}
}

func (d *delivery) endWalk(w *walk) {
	d.recordWalk(w)
	d.mail.release(w.msg)
	if w.receipt != 0 {
		d.Receipts.Finish(w.receipt, 1)
	}
}

func (d *delivery) step(w *walk, slice int) (served int, done bool) {
	var became [push.DropReasonCount]uint32
	var kept uint32 // members that get the message from the group's log
	give := func(slot uint32) {
		c := &d.conns[slot]
		if c.state != StateOpen {
			return
		}
		if served++; w.stored != 0 {
			w.queued++
			d.mail.toMember(slot, c, w.msg, w.stored)
			return
		}
		if len(d.replays.starting) > 0 && !w.all && w.msg != 0 {
			switch d.replays.holds(slot, w) {
			case cursor.None:
				became[push.DropNone]++
				return
			case cursor.Fetch:
				kept++
				return
			}
		}
		pos := uint32(0)
		if c.protocol().Polled {
			pos = d.toPoll(w, d.handle(slot), c)
		}
		if w.msg == 0 {
			d.groupGap(slot, c)
			return
		}
		d.Messages.Retain(w.msg, 1)
		became[d.out.offer(slot, c, w.msg, pos)]++
	}
	if w.all {
		done = d.stepAll(w, slice, give, &served)
	} else {
		w.cursor, done = d.members.groups.Walk(w.group, w.cursor, slice, give)
	}
	w.queued += became[push.DropNone]
	if w.receipt != 0 && kept > 0 {
		d.Receipts.Count(w.receipt, receipt.Kept, kept)
	}
	if w.receipt != 0 {
		for r, n := range became {
			if n > 0 {
				d.Receipts.Count(w.receipt, push.DropReason(r), n)
			}
		}
	}
	return served, done
}

func (d *delivery) stepAll(w *walk, slice int, give func(uint32), served *int) (done bool) {
	for looked := 0; w.cursor < w.until && *served < slice && looked < emptyPerStep; looked++ {
		give(w.cursor)
		w.cursor++
	}
	return w.cursor >= w.until
}

// toPoll notes that a walk comes to a poll, and returns the position that its message has there.
func (d *delivery) toPoll(w *walk, h push.Handle, c *Conn) (pos uint32) {
	if w.polls == nil {
		w.polls = map[push.Handle]bool{}
	}
	w.polls[h] = true
	if c.is(flagResume) && !d.awaits(h) && !d.out.replays(h.Slot()) {
		pos = d.Router.Number(h, c.users)
	}
	if pos != 0 {
		d.inOrder(h, c, pos)
	}
	return pos
}

// answered tells the router of a poll that ends, unless a walk has yet to come to it.
func (d *delivery) answered(slot uint32, c *Conn) {
	h, groups := d.handle(slot), d.members.groups.Groups(c.groups)
	if !slices.ContainsFunc(d.walks, func(w walk) bool { return w.stored == 0 && (w.all || slices.Contains(groups, w.group)) && !w.polls[h] }) {
		d.Router.Answered(h, c.users, d.mail.groupsOf(c))
	}
}

// stop gives up the walks under way.
func (d *delivery) stop() {
	for i := range d.walks {
		w := &d.walks[i]
		if !w.all && w.cursor != 0 {
			d.members.groups.Stop(w.group)
		}
		d.endWalk(w)
	}
	d.walks = nil
}

// paced tells that walks wait for their pace only; the tick goes on with them.
func (d *delivery) paced() bool { return len(d.walks) > 0 && d.paid > d.Loop.Now() }

// item offers what came by the inbox to its receiver, or begins to offer it to
// all of them.
func (d *delivery) item(it *reactor.Item) {
	switch it.Kind {
	case reactor.KindSend:
	case reactor.KindStored:
		d.mail.arrived(it)
		return
	default:
		d.startWalk(it)
		return
	}
	c := d.at(it.H)
	if it.Msg == 0 {
		d.gap(it.H.Slot(), c)
		return
	}
	if c == nil || c.state != StateOpen || c.is(flagDead) {
		defer d.queues.Bin().Release(it.Msg)
		if it.Pos != 0 && d.Router.Keeps() {
			d.recordMessage(history.Kept, it.H, it.Msg, d.timeOf(it.Msg))
			d.settled(it.Receipt, receipt.Kept) // in the user's replay ring
			return
		}
		d.recordDrop(it.H, it.Msg, push.DropGone)
		d.totals.Dropped[push.DropGone]++
		d.settled(it.Receipt, push.DropGone)
		return
	}
	if it.Pos != 0 && (d.awaits(it.H) || d.out.replays(it.H.Slot())) {
		d.queues.Bin().Release(it.Msg)
		d.settled(it.Receipt, receipt.Kept) // in the ring, and offered behind what was missed
		return
	}
	if c.is(flagResume) && it.Pos != 0 && !d.inOrder(it.H, c, it.Pos) {
		d.queues.Bin().Release(it.Msg)
		d.settled(it.Receipt, push.DropNone)
		return
	}
	d.settled(it.Receipt, d.out.offer(it.H.Slot(), c, it.Msg, it.Pos))
}

// gap tells a client that a message may have been lost between nodes. c may be nil.
func (d *delivery) gap(slot uint32, c *Conn) {
	if c != nil && !c.is(flagDead) {
		d.out.event(slot, c, protocol.Gap{})
	}
}

// groupGap sends one gap to a member of several affected groups.
func (d *delivery) groupGap(slot uint32, c *Conn) {
	if d.gapped == nil {
		d.gapped = map[push.Handle]bool{}
	}
	if h := d.handle(slot); !d.gapped[h] {
		d.gapped[h] = true
		d.gap(slot, c)
	}
}

// inOrder offers what was routed before a message but has not come, because
// another publisher is late or an inbox was full: positions must not run
// backwards nor leave anything out, or a client that resumes would lose it. It
// is false for a message that was offered in this way.
func (d *delivery) inOrder(h push.Handle, c *Conn, pos uint32) bool {
	switch cursor.Live(int64(int32(pos-c.pos)), false) {
	case cursor.None:
		return false
	case cursor.Fetch:
		missed, gap := d.Router.Missed(h, c.users, c.pos, pos)
		if gap {
			d.out.event(h.Slot(), c, protocol.Gap{After: d.position(c.pos)})
		}
		for _, m := range missed {
			d.out.offer(h.Slot(), c, m.Msg, m.Pos)
		}
	}
	c.pos = pos
	return true
}

// settled notes what became of an item.
func (d *delivery) settled(id uint32, r push.DropReason) {
	if id == 0 {
		return
	}
	if s := &d.settle; s.id != id || s.reason != r {
		d.flushSettled()
		s.id, s.reason = id, r
	}
	d.settle.n++
}

func (d *delivery) flushSettled() {
	if d.settle.n > 0 {
		d.Receipts.Settle(d.settle.id, d.settle.reason, d.settle.n)
	}
	d.settle = settling{}
}
