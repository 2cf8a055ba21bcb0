// Package delivery puts the messages that reach a loop into the queues of their receivers.
package delivery

import (
	"math"
	"runtime"
	"slices"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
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
	begun   bool                 // it has had its first slice
	polls   map[push.Handle]bool // that have it
	until   uint32               // slots that existed when an all-walk began
}

// Delivery brings what comes by the inbox to the queues of its receivers.
type Delivery struct {
	*conn.Records
	out      *output.Writer
	groups   *router.Members
	mail     *mailbox.Set
	rooms    *rooms.Set
	Replays  *GroupReplays
	walks    []walk
	underWay map[uint32]bool // see StepWalks; by group, where 0 is everybody
	Paid     int64           // ns clock until which the budget of broadcasts is spent
	pace     int64           // broadcast.rate_max that paid was reckoned with
	settle   settling
	gapped   map[push.Handle]bool // by the walks under way
}

// New returns the delivery of a loop.
func New(r *conn.Records, out *output.Writer, groups *router.Members, stored *mailbox.Set, seats *rooms.Set) *Delivery {
	d := &Delivery{Records: r, out: out, groups: groups, mail: stored, rooms: seats, underWay: map[uint32]bool{}}
	d.Replays = &GroupReplays{Records: r, out: out, mail: stored, delivery: d, Starting: map[push.Handle][]*groupReplay{}}
	return d
}

// Active reports whether a broadcast or group message is being delivered.
func (d *Delivery) Active() bool { return len(d.walks) > 0 }

// Busy reports whether a walk needs another turn of the loop now.
func (d *Delivery) Busy() bool { return len(d.walks) > 0 && !d.paced() }

// settling sums up what became of consecutive items of one receipt.
type settling struct {
	id     uint32
	reason push.DropReason
	n      uint32
}

// emptyPerStep bounds how many free slots one step may skip.
const emptyPerStep = 8192

func (d *Delivery) startWalk(it *reactor.Item) {
	w := walk{msg: it.Msg, receipt: it.Receipt, all: it.Kind == reactor.KindAll, until: d.Slots.High(), cursor: 1}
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
	if d.Slots.Live() == 0 {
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
func (d *Delivery) orderWalk(w *walk, tag grouplog.Tag) bool {
	log := d.Router.LogOf(w.group)
	if log == nil {
		return true
	}
	step := log.Walk(d.Loop.Index, tag)
	if step.Late && w.receipt != 0 {
		d.Receipts.Count(w.receipt, push.DropNone, d.groups.Size(w.group))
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
func (d *Delivery) walking(group uint32) bool {
	return slices.ContainsFunc(d.walks, func(w walk) bool { return w.group == group && w.stored == 0 })
}

// StepWalks gives each walk under way one slice. New messages to a group wait while an earlier walk of that group is
// under way. They then start in the same turn and visit the members together, so each member gets them in one write.
func (d *Delivery) StepWalks() {
	rate := d.Knobs.BroadcastRate.Get()
	if rate != d.pace {
		d.pace, d.Paid = rate, 0 // what was owed at another rate would hold the new one up
	}
	if len(d.walks) == 0 || d.Paid > d.Loop.Now() {
		return
	}
	// With as many loops as processors nothing else would run meanwhile.
	runtime.Gosched()
	slice := int(d.Knobs.BroadcastSlice.Get())
	clear(d.underWay)
	served, left, stored := 0, d.walks[:0], false
	for i := range d.walks {
		w := &d.walks[i]
		if w.stored != 0 && stored { // these have an order
			left = append(left, *w)
			continue
		}
		stored = stored || w.stored != 0
		if !w.begun && w.stored == 0 && d.underWay[w.group] {
			left = append(left, *w)
			continue
		}
		n, done := d.step(w, slice)
		if w.begun && !done && w.stored == 0 && rate == 0 { // a paced walk can take minutes
			d.underWay[w.group] = true
		}
		served, w.begun = served+n, true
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
		d.Paid = max(d.Paid, d.Loop.Now()-int64(d.Loop.TickEvery())) + int64(float64(served)/share*1e9)
	}
}

func (d *Delivery) endWalk(w *walk) {
	d.recordWalk(w)
	d.mail.Release(w.msg)
	if w.receipt != 0 {
		d.Receipts.Finish(w.receipt, 1)
	}
}

func (d *Delivery) step(w *walk, slice int) (served int, done bool) {
	var became [output.LeftOut + 1]uint32
	var kept uint32 // members that get the message from the group's log
	room := ""      // if this is a join or leave frame that a member list may include
	if d.rooms.Listening() && w.msg != 0 && message.Typed(d.Messages.Tail(w.msg)) {
		room = d.Router.GroupName(w.group)
	}
	give := func(slot uint32) {
		c := &d.Conns[slot]
		if c.State != conn.StateOpen {
			return
		}
		if served++; w.stored != 0 {
			w.queued++
			d.mail.ToMember(slot, c, w.msg, w.stored)
			return
		}
		if room != "" && d.rooms.Covered(slot, room, d.Messages.Meta(w.msg).At) {
			return
		}
		if len(d.Replays.Starting) > 0 && !w.all && w.msg != 0 {
			switch d.Replays.holds(slot, w) {
			case cursor.None:
				became[push.DropNone]++
				return
			case cursor.Fetch:
				kept++
				return
			}
		}
		pos := uint32(0)
		if c.Protocol().Polled {
			pos = d.toPoll(w, d.Handle(slot), c)
		}
		if w.msg == 0 {
			d.groupGap(slot, c)
			return
		}
		d.Messages.Retain(w.msg, 1)
		became[d.out.Offer(slot, c, w.msg, pos)]++
	}
	if w.all {
		done = d.stepAll(w, slice, give, &served)
	} else {
		w.cursor, done = d.groups.Walk(w.group, w.cursor, slice, give)
	}
	w.queued += became[push.DropNone]
	if w.receipt != 0 && kept > 0 {
		d.Receipts.Count(w.receipt, receipt.Kept, kept)
	}
	if w.receipt != 0 {
		for r, n := range became[:output.LeftOut] {
			if n > 0 {
				d.Receipts.Count(w.receipt, push.DropReason(r), n)
			}
		}
	}
	return served, done
}

func (d *Delivery) stepAll(w *walk, slice int, give func(uint32), served *int) (done bool) {
	for looked := 0; w.cursor < w.until && *served < slice && looked < emptyPerStep; looked++ {
		give(w.cursor)
		w.cursor++
	}
	return w.cursor >= w.until
}

// toPoll notes that a walk comes to a poll, and returns the position that its message has there.
func (d *Delivery) toPoll(w *walk, h push.Handle, c *conn.Conn) (pos uint32) {
	if w.polls == nil {
		w.polls = map[push.Handle]bool{}
	}
	w.polls[h] = true
	if c.Is(conn.FlagResume) && !d.Awaits(h) && !d.out.Replaying(h.Slot()) {
		pos = d.Router.Number(h, c.Users)
	}
	if pos != 0 {
		d.inOrder(h, c, pos)
	}
	return pos
}

// Answered tells the router of a poll that ends, unless a walk has yet to come to it.
func (d *Delivery) Answered(slot uint32, c *conn.Conn) {
	h, groups := d.Handle(slot), d.groups.Groups(c.Groups)
	if !slices.ContainsFunc(d.walks, func(w walk) bool { return w.stored == 0 && (w.all || slices.Contains(groups, w.group)) && !w.polls[h] }) {
		d.Router.Answered(h, c.Users, d.mail.GroupsOf(c))
	}
}

// Stop gives up the walks under way.
func (d *Delivery) Stop() {
	for i := range d.walks {
		w := &d.walks[i]
		if !w.all && w.cursor != 0 {
			d.groups.Stop(w.group)
		}
		d.endWalk(w)
	}
	d.walks = nil
}

// paced tells that walks wait for their pace only; the tick goes on with them.
func (d *Delivery) paced() bool { return len(d.walks) > 0 && d.Paid > d.Loop.Now() }

// Item offers what came by the inbox to its receiver, or begins to offer it to
// all of them.
func (d *Delivery) Item(it *reactor.Item) {
	switch it.Kind {
	case reactor.KindSend:
	case reactor.KindStored:
		d.mail.Arrived(it)
		return
	default:
		d.startWalk(it)
		return
	}
	c := d.At(it.H)
	if it.Msg == 0 {
		d.gap(it.H.Slot(), c)
		return
	}
	if c == nil || c.State != conn.StateOpen || c.Is(conn.FlagDead) {
		defer d.Queues.Bin().Release(it.Msg)
		if it.Pos != 0 && d.Router.Keeps() {
			d.RecordMessage(history.Kept, it.H, it.Msg, d.TimeOf(it.Msg))
			d.settled(it.Receipt, receipt.Kept) // in the user's replay ring
			return
		}
		d.RecordDrop(it.H, it.Msg, push.DropGone)
		d.Totals.Dropped[push.DropGone]++
		d.settled(it.Receipt, push.DropGone)
		return
	}
	if it.Pos != 0 && (d.Awaits(it.H) || d.out.Replaying(it.H.Slot())) {
		d.Queues.Bin().Release(it.Msg)
		d.settled(it.Receipt, receipt.Kept) // in the ring, and offered behind what was missed
		return
	}
	if c.Is(conn.FlagResume) && it.Pos != 0 && !d.inOrder(it.H, c, it.Pos) {
		d.Queues.Bin().Release(it.Msg)
		d.settled(it.Receipt, push.DropNone)
		return
	}
	d.settled(it.Receipt, d.out.Offer(it.H.Slot(), c, it.Msg, it.Pos))
}

// gap tells a client that a message may have been lost between nodes. c may be nil.
func (d *Delivery) gap(slot uint32, c *conn.Conn) {
	if c != nil && !c.Is(conn.FlagDead) {
		d.out.Event(slot, c, protocol.Gap{})
	}
}

// groupGap sends one gap to a member of several affected groups.
func (d *Delivery) groupGap(slot uint32, c *conn.Conn) {
	if d.gapped == nil {
		d.gapped = map[push.Handle]bool{}
	}
	if h := d.Handle(slot); !d.gapped[h] {
		d.gapped[h] = true
		d.gap(slot, c)
	}
}

// inOrder offers what was routed before a message but has not come, because
// another publisher is late or an inbox was full: positions must not run
// backwards nor leave anything out, or a client that resumes would lose it. It
// is false for a message that was offered in this way.
func (d *Delivery) inOrder(h push.Handle, c *conn.Conn, pos uint32) bool {
	switch cursor.Live(int64(int32(pos-c.Pos)), false) {
	case cursor.None:
		return false
	case cursor.Fetch:
		missed, gap := d.Router.Missed(h, c.Users, c.Pos, pos)
		if gap {
			d.out.Event(h.Slot(), c, protocol.Gap{After: d.Position(c.Pos)})
		}
		for _, m := range missed {
			d.out.Offer(h.Slot(), c, m.Msg, m.Pos)
		}
	}
	c.Pos = pos
	return true
}

// settled notes what became of an item.
func (d *Delivery) settled(id uint32, r push.DropReason) {
	if id == 0 {
		return
	}
	if r == output.LeftOut {
		d.Receipts.Finish(id, 1)
		return
	}
	if s := &d.settle; s.id != id || s.reason != r {
		d.FlushSettled()
		s.id, s.reason = id, r
	}
	d.settle.n++
}

// FlushSettled reports the summed outcomes to their receipt.
func (d *Delivery) FlushSettled() {
	if d.settle.n > 0 {
		d.Receipts.Settle(d.settle.id, d.settle.reason, d.settle.n)
	}
	d.settle = settling{}
}

// Finish offers what is on its way to many to all whom it has not reached.
func (d *Delivery) Finish() {
	for i := range d.walks {
		w := &d.walks[i]
		for done := false; !done; {
			_, done = d.step(w, math.MaxInt32)
		}
		d.endWalk(w)
	}
	d.walks = nil
}

// recordWalk records how many connections of the loop a message to many was queued for.
func (d *Delivery) recordWalk(w *walk) {
	e := history.Entry{Kind: history.Queued, Count: w.queued, Seq: w.stored}
	if w.msg != 0 && w.queued > 0 && d.Recording.On() && e.ReadTail(d.Messages.Tail(w.msg)) {
		e.At = d.TimeOf(w.msg)
		d.Recording.Add(&e)
	}
}
