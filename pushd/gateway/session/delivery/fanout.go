package delivery

import (
	"math"
	"runtime"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// fanOut is a broadcast or group message that is being delivered on this loop. It visits its receivers in slices, so
// that other work is not delayed.
type fanOut struct {
	msg     slab.Ref     // 0: the message was lost, or must be read from the store
	stored  uint64       // its position in the store; 0 none
	hole    bool         // see store.Message.AfterHole
	index   recent.Index // in the group's log; 0 none
	receipt uint32
	late    uint32 // the receipt of an item that arrived after its fan-out had started from the log
	group   uint32
	cursor  uint32
	queued  uint32 // connections that have it so far
	overdue bool   // CountOverdue has visited it
	counted uint32 // receivers to which it is owed already; see CountOverdue
	all     bool
	begun   bool   // it has had its first slice
	until   uint32 // slots that existed when a broadcast began
}

func (f *fanOut) message() position.GroupMessage {
	return position.GroupMessage{Msg: f.msg, Group: f.group, Index: f.index}
}

// earlier returns the fan-out of another message to the same receivers. f must not have begun.
func (f *fanOut) earlier(msg slab.Ref, index recent.Index) fanOut {
	return fanOut{msg: msg, index: index, group: f.group, all: f.all, cursor: f.cursor, until: f.until}
}

func (f *fanOut) isLoss() bool { return f.msg == 0 && f.stored == 0 }

// Active reports whether a broadcast or group message is being delivered.
func (d *Delivery) Active() bool { return len(d.fanOuts) > 0 }

// Busy reports whether a fan-out needs another turn of the loop now.
func (d *Delivery) Busy() bool { return len(d.fanOuts) > 0 && !d.paced() }

// emptyPerStep bounds how many free slots one step may skip.
const emptyPerStep = 8192

func (d *Delivery) startFanOut(it *reactor.Item) {
	f := fanOut{msg: it.Msg, receipt: it.Receipt, all: it.Kind == reactor.KindAll, until: d.conns.High(), cursor: 1}
	group, tag := it.Group()
	if !f.all {
		f.group = group
		f.cursor = 0
	}
	if it.Kind == reactor.KindStoredGroup {
		f.stored, f.hole = it.StoredSeq(), it.AfterHole()
		f.receipt = 0
	} else {
		d.node.Router.Dequeued(d.loop.Index, group)
	}
	if d.conns.Live() == 0 {
		if f.all && tag != 0 {
			d.node.Router.LogOf(0).Skip(d.loop.Index, recent.Tag(tag))
		}
		d.endFanOut(&f) // nobody to wait for; the loop may be about to end
		return
	}
	if tag != 0 && !d.orderFanOut(&f, recent.Tag(tag)) {
		d.endFanOut(&f)
		return
	}
	if f.isLoss() {
		d.beginLoss()
	}
	d.fanOuts = append(d.fanOuts, f)
}

// orderFanOut first starts the fan-outs for earlier messages of a group's log that have not reached this
// loop. It returns false for a message that was delivered in that way.
func (d *Delivery) orderFanOut(f *fanOut, tag recent.Tag) bool {
	log := d.node.Router.LogOf(f.group)
	if !log.Exists() {
		return true
	}
	step := log.Walk(d.loop.Index, tag)
	if step.Late && f.receipt != 0 {
		d.receipts.Count(f.receipt, push.DropNone, d.receivers(f))
		// The publisher must wait for the fan-out, or its next message could overtake this one.
		i := slices.IndexFunc(d.fanOuts, func(o fanOut) bool { return o.group == f.group && o.index == step.Index && o.late == 0 })
		if i >= 0 {
			d.fanOuts[i].late = f.receipt
			f.receipt = 0
		}
	}
	f.index = step.Index
	if step.Gap {
		d.beginLoss()
		d.fanOuts = append(d.fanOuts, f.earlier(0, 0))
	}
	for i, msg := range step.Earlier {
		d.fanOuts = append(d.fanOuts, f.earlier(msg, f.index-recent.Index(len(step.Earlier)-i)))
	}
	return !step.Late
}

// receivers returns the number of connections on this loop for which a fan-out is meant.
func (d *Delivery) receivers(f *fanOut) (n uint32) {
	if !f.all {
		return d.groups.Size(f.group)
	}
	for slot := uint32(1); slot < f.until; slot++ {
		if c := d.conns.Conn(slot); c.State() == conn.StateOpen && !c.Is(conn.FlagGuest|conn.FlagCheckUser) {
			n++
		}
	}
	return n
}

// FanningOut reports whether an ordinary message to a group has yet to reach some members.
func (d *Delivery) FanningOut(group uint32) bool {
	return slices.ContainsFunc(d.fanOuts, func(f fanOut) bool { return f.group == group && f.stored == 0 })
}

// Step gives each fan-out under way one slice. New messages to a group wait while an earlier fan-out of that group is
// under way. They then start in the same turn and visit the members together, so each member gets them in one write.
// Stored messages have one order for all groups, so they follow each other until they have used up one slice.
func (d *Delivery) Step() {
	d.hadLoss = false
	if len(d.fanOuts) == 0 {
		d.positions.ResetLost() // frees its memory
	}
	rate := d.node.Knobs.BroadcastRate.Get()
	if rate != d.pace {
		d.pace, d.paid = rate, 0 // what was owed at another rate would hold the new one up
	}
	if len(d.fanOuts) == 0 || d.paid > d.loop.Now() {
		return
	}
	// With as many loops as processors nothing else would run meanwhile.
	runtime.Gosched()
	slice := int(d.node.Knobs.BroadcastSlice.Get())
	share := float64(rate) / float64(max(1, d.loop.Loops))
	if rate > 0 { // or a group that fits into one slice would get all waiting messages at once
		slice = min(slice, max(1, int(share*d.loop.TickEvery().Seconds())/len(d.fanOuts)))
	}
	clear(d.underWay)
	served := 0
	left := d.fanOuts[:0]
	storedSlice := slice // what is left of it
	for i := range d.fanOuts {
		f := &d.fanOuts[i]
		if f.stored != 0 && storedSlice <= 0 || f.stored == 0 && !f.begun && d.underWay[f.group] {
			left = append(left, *f)
			continue
		}
		n, done := d.step(f, slice)
		if f.stored != 0 {
			storedSlice -= max(1, n)
			if !done {
				storedSlice = 0
			}
		}
		if f.begun && !done && f.stored == 0 && rate == 0 { // a paced fan-out can take minutes
			d.underWay[f.group] = true
		}
		served = served + n
		f.begun = true
		if done {
			d.endFanOut(f)
		} else {
			left = append(left, *f)
		}
	}
	d.fanOuts = left
	if rate > 0 {
		// An idle loop looks again at the next tick: what is due until then adds up.
		d.paid = max(d.paid, d.loop.Now()-int64(d.loop.TickEvery())) + int64(float64(served)/share*1e9)
	}
}

func (d *Delivery) endFanOut(f *fanOut) {
	if f.all {
		d.positions.Logs().BroadcastEnded()
	}
	d.history.FannedOut(f.msg, f.stored, f.queued)
	if f.msg != 0 {
		d.queues.Bin().Release(f.msg)
	}
	if f.receipt != 0 {
		d.receipts.Finish(f.receipt, 1)
	}
	d.receipts.Finish(f.late, 1)
}

func (d *Delivery) step(f *fanOut, slice int) (served int, done bool) {
	var became [output.LeftOut + 1]uint32
	var kept uint32          // members that get the message from the group's log
	var typed *message.Frame // nil for a published message
	if f.msg != 0 && message.Typed(d.node.Messages.Tail(f.msg)) {
		frame, _ := message.ReadFrame(d.node.Messages.Tail(f.msg)) // this node has written it
		typed = &frame
	}
	logs := d.positions.Logs()
	give := func(slot uint32) {
		c := d.conns.Conn(slot)
		if c.State() != conn.StateOpen || c.Is(conn.FlagCheckUser) {
			return
		}
		if f.all && f.msg != 0 && c.Is(conn.FlagGuest) { // a broadcast is not public
			return
		}
		served++
		if f.stored != 0 {
			f.queued++
			d.positions.Stored().ToMember(slot, c, f.msg, f.stored, f.hole)
			return
		}
		if typed != nil {
			d.positions.Turned(slot, c)
			wanted := d.rooms.Prepare(slot, c, typed, d.node.Messages.Meta(f.msg).At)
			if !wanted {
				return
			}
		}
		if logs.CatchingUp() && f.msg != 0 {
			switch logs.Filter(slot, f.message()) {
			case cursor.None:
				became[push.DropNone]++
				return
			case cursor.Fetch:
				kept++
				return
			}
		}
		if f.msg == 0 {
			d.positions.LostOnce(d.conns.Handle(slot))
			return
		}
		d.node.Messages.Retain(f.msg, 1)
		outcome := logs.Offer(slot, c, f.message())
		became[outcome]++
		if f.counted > 0 && outcome != output.LeftOut {
			f.counted--
			d.conns.Ledger.Of(c.Queue.App).Waive()
		}
	}
	if f.all {
		done = d.stepAll(f, slice, give, &served)
	} else {
		f.cursor, done = d.groups.Walk(f.group, f.cursor, slice, give)
	}
	f.queued += became[push.DropNone]
	if f.receipt != 0 && kept > 0 {
		d.receipts.Count(f.receipt, receipt.Kept, kept)
	}
	if f.receipt != 0 {
		for r, n := range became[:output.LeftOut] {
			if n > 0 {
				d.receipts.Count(f.receipt, push.DropReason(r), n)
			}
		}
	}
	return served, done
}

func (d *Delivery) stepAll(f *fanOut, slice int, give func(uint32), served *int) (done bool) {
	for looked := 0; f.cursor < f.until && *served < slice && looked < emptyPerStep; looked++ {
		give(f.cursor)
		f.cursor++
	}
	return f.cursor >= f.until
}

// Stop gives up the fan-outs under way.
func (d *Delivery) Stop() {
	for i := range d.fanOuts {
		f := &d.fanOuts[i]
		if !f.all && f.cursor != 0 {
			d.groups.Stop(f.group)
		}
		d.endFanOut(f)
	}
	d.fanOuts = nil
}

// paced tells that fan-outs wait for their pace only; the tick goes on with them.
func (d *Delivery) paced() bool { return len(d.fanOuts) > 0 && d.paid > d.loop.Now() }

// Finish completes all fan-outs at once.
func (d *Delivery) Finish() {
	for i := range d.fanOuts {
		f := &d.fanOuts[i]
		for done := false; !done; {
			_, done = d.step(f, math.MaxInt32)
		}
		d.endFanOut(f)
	}
	d.fanOuts = nil
}
